# Needs the package nlohmann-json3-dev.
node: $(wildcard *.cpp *.hpp)
	$(CXX) -std=c++17 -O1 -Wall -D_GLIBCXX_ASSERTIONS *.cpp -o node
