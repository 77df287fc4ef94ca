// A starter node for the Maelstrom workloads echo, unique-ids and broadcast.
// It reads one JSON message per line from stdin, and writes one per line to stdout. Log to stderr.
//
// Broadcast uses a star, so a message needs at most two hops. The first node is the hub.
// State is in memory only. A kill therefore loses messages, and makes `generate` repeat its ids.

#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <iostream>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include <nlohmann/json.hpp>

using Json = nlohmann::json;
using Message = std::int64_t;

constexpr std::chrono::milliseconds resend_period{500};
constexpr int not_supported = 10;

class Node {
public:
    void on_message(const Json& envelope) {
        const Json& body = envelope.at("body");
        const std::string sender = envelope.at("src");
        const std::string type = body.at("type");
        // Gossip can reach a restarted node before `init` does. The sender will resend it.
        if (id.empty() && type != "init") {
            return;
        }
        if (type == "init") {
            id = body.at("node_id");
            const std::vector<std::string> nodes = body.at("node_ids");
            neighbours = {nodes.at(0)};
            if (id == nodes.at(0)) {
                neighbours.assign(nodes.begin() + 1, nodes.end());
            }
            reply(envelope, {{"type", "init_ok"}});
        } else if (type == "echo") {
            reply(envelope, {{"type", "echo_ok"}, {"echo", body.at("echo")}});
        } else if (type == "generate") {
            reply(envelope, {{"type", "generate_ok"}, {"id", id + "-" + std::to_string(++id_count)}});
        } else if (type == "topology") {
            // The suggested topology is only advice, and the star needs fewer hops.
            reply(envelope, {{"type", "topology_ok"}});
        } else if (type == "broadcast") {
            learn({body.at("message").get<Message>()}, sender);
            reply(envelope, {{"type", "broadcast_ok"}});
        } else if (type == "read") {
            reply(envelope, {{"type", "read_ok"}, {"messages", messages}});
        } else if (type == "gossip") {
            learn(body.at("messages").get<std::vector<Message>>(), sender);
            reply(envelope, {{"type", "gossip_ok"}, {"messages", body.at("messages")}});
        } else if (type == "gossip_ok") {
            for (const Json& message : body.at("messages")) {
                unacknowledged[sender].erase(message.get<Message>());
            }
        } else {
            reply(envelope, {{"type", "error"}, {"code", not_supported}, {"text", "unknown type " + type}});
        }
    }

    // Resends only messages that the previous tick saw too. Younger ones may still be in flight.
    void on_tick() {
        for (const std::string& peer : neighbours) {
            std::vector<Message> overdue;
            for (auto& [message, seen] : unacknowledged[peer]) {
                if (seen) {
                    overdue.push_back(message);
                }
                seen = true;
            }
            gossip(peer, overdue);
        }
    }

private:
    std::string id;
    std::vector<std::string> neighbours;
    std::int64_t last_msg_id = 0;
    std::int64_t id_count = 0;
    std::set<Message> messages;
    // The messages that each neighbour has yet to acknowledge. True marks those that a tick has seen.
    std::map<std::string, std::map<Message, bool>> unacknowledged;

    // Stores messages, and passes the new ones to every neighbour but their sender.
    void learn(const std::vector<Message>& batch, const std::string& sender) {
        std::vector<Message> news;
        for (const Message message : batch) {
            const bool is_new = messages.insert(message).second;
            if (is_new) {
                news.push_back(message);
            }
        }
        for (const std::string& peer : neighbours) {
            if (peer != sender) {
                for (const Message message : news) {
                    unacknowledged[peer][message] = false;
                }
                gossip(peer, news);
            }
        }
    }

    void gossip(const std::string& peer, const std::vector<Message>& batch) {
        if (!batch.empty()) {
            send(peer, {{"type", "gossip"}, {"msg_id", ++last_msg_id}, {"messages", batch}});
        }
    }

    // Answers only requests. Two nodes that answered replies would trade errors forever.
    void reply(const Json& request, Json body) const {
        if (request.at("body").contains("msg_id") && !request.at("body").contains("in_reply_to")) {
            body["in_reply_to"] = request.at("body").at("msg_id");
            send(request.at("src"), body);
        }
    }

    void send(const std::string& dest, const Json& body) const {
        const Json envelope = {{"src", id}, {"dest", dest}, {"body", body}};
        std::cout << envelope.dump() + "\n" << std::flush;
    }
};

int main() {
    // Without C's buffer in between, a long line leaves in one write.
    std::ios::sync_with_stdio(false);
    // A tied cin would flush cout without holding the lock.
    std::cin.tie(nullptr);

    Node node;
    std::mutex lock;  // The timer and the input loop share the node and stdout.
    std::thread([&] {
        while (true) {
            std::this_thread::sleep_for(resend_period);
            const std::lock_guard guard(lock);
            node.on_tick();
        }
    }).detach();
    for (std::string line; std::getline(std::cin, line);) {
        const std::lock_guard guard(lock);
        node.on_message(Json::parse(line));
    }
    // Returning would destroy the node while the timer still uses it.
    std::_Exit(EXIT_SUCCESS);
}
