// Messages, the log in memory, and the state machine that it replicates. You need not change this file.

#pragma once

#include <cerrno>
#include <map>
#include <random>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

#include <nlohmann/json.hpp>

using Json = nlohmann::json;

// Throws if a system call has failed, as in `checked(fsync(file))`.
inline long checked(long result) {
    return result >= 0 ? result : throw std::system_error(errno, std::generic_category());
}

[[noreturn]] inline void todo(const std::string& what) { throw std::logic_error("not yet implemented: " + what); }

// A client's get, put or append. Each client numbers its requests upwards. Without a client, it changes nothing.
struct Request {
    std::string client;
    long id = 0;
    std::string kind, key, value;
    NLOHMANN_DEFINE_TYPE_INTRUSIVE(Request, client, id, kind, key, value)
};

// Nodes have the numbers from 1 to `nodes`, and 0 stands for none.
struct Net {
    int me = 0, nodes = 0;
    // The lines that the current event has caused.
    std::string output;

    std::vector<int> peers() const {
        std::vector<int> others;
        for (int node = 1; node <= nodes; ++node) {
            if (node != me) others.push_back(node);
        }
        return others;
    }

    std::size_t majority() const { return nodes / 2 + 1; }

    // The test's seed decides it. A plain `std::random_device` would ask the processor, and runs would not repeat.
    static int random(int least, int most) {
        static std::mt19937 generator(std::random_device("/dev/urandom")());
        return std::uniform_int_distribution(least, most)(generator);
    }

    // The message is an object with a string `type`. It may be lost, late or repeated.
    void send(int to, const Json& message) { post(name(to), message); }

    // Gives a client its result.
    void answer(const Request& request, const Json& value) {
        post(request.client, {{"type", request.kind + "_ok"}, {"in_reply_to", request.id}, {"value", value}});
    }

    // Tells a client that this node has not taken its request. The client asks `leader` next.
    void refuse(const Request& request, int leader) {
        post(request.client, {{"type", "error"}, {"code", 11}, {"in_reply_to", request.id}, {"leader", name(leader)}});
    }

    void post(const std::string& to, const Json& body) { print({{"src", name(me)}, {"dest", to}, {"body", body}}); }
    void print(const Json& line) { output += line.dump() + "\n"; }
    static std::string name(int node) { return "n" + std::to_string(node); }
};

struct Entry {
    // The term of the leader that created it.
    long term = 0;
    Request request;
    NLOHMANN_DEFINE_TYPE_INTRUSIVE(Entry, term, request)
};

// The first entry has the index 1.
struct Log {
    // The last entry that a snapshot has replaced. Both are 0 without a snapshot.
    long start_index = 0, start_term = 0;
    // The entries after that one.
    std::vector<Entry> entries;
    NLOHMANN_DEFINE_TYPE_INTRUSIVE(Log, start_index, start_term, entries)

    long last_index() const { return start_index + static_cast<long>(entries.size()); }
    long last_term() const { return term_at(last_index()); }
    const Entry& get(long index) const { return entries.at(index - start_index - 1); }

    // -1 before the start and after the end.
    long term_at(long index) const {
        if (index < start_index || index > last_index()) return -1;
        return index == start_index ? start_term : get(index).term;
    }

    std::vector<Entry> after(long index) const { return {entries.begin() + offset(index), entries.end()}; }

    // Removes the entries after an index.
    void truncate(long index) { entries.resize(offset(index)); }

    // Starts the log after a snapshot's last entry. Later entries stay only if the log holds that entry.
    void start_after(long index, long term) {
        if (index < start_index) throw std::logic_error("the start of a log must not move back");
        *this = {index, term, term_at(index) == term ? after(index) : std::vector<Entry>{}};
    }

    long offset(long index) const {
        return term_at(index) >= 0 ? index - start_index : throw std::out_of_range("the index is outside the log");
    }
};

struct Service {
    std::map<std::string, std::string> pairs;
    NLOHMANN_DEFINE_TYPE_INTRUSIVE(Service, pairs)

    // Applies a committed request, and returns the result for its client.
    Json apply(const Request& request) {
        if (request.kind == "put") pairs[request.key] = request.value;
        if (request.kind == "append") pairs[request.key] += request.value;
        return request.kind == "get" && pairs.count(request.key) ? Json(pairs.at(request.key)) : Json();
    }
};
