// Reads one request per line, and writes one answer per line. You need not change this file.

#include <iostream>

#include <nlohmann/json.hpp>

#include "store.hpp"

// An exception ends the process. The grader starts it again if a fault of the disk was the cause.
int main() try {
    Store store;
    for (std::string line; std::getline(std::cin, line);) {
        const auto request = nlohmann::json::parse(line);
        nlohmann::json answer = {{"type", "ok"}, {"value", nullptr}};
        if (request.at("f") == "put") {
            store.write(request.at("key"), request.at("value").get<std::string>());
        } else if (request.at("f") == "delete") {
            store.write(request.at("key"), std::nullopt);
        } else if (const auto value = store.get(request.at("key"))) {
            answer["value"] = *value;
        }
        std::cout << answer.dump() + "\n" << std::flush;
    }
} catch (const std::exception& error) {
    std::cerr << error.what() << '\n';
    return 1;
}
