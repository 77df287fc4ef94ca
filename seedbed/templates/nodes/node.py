#!/usr/bin/env python3
"""A starter node for the Maelstrom workloads echo, unique-ids and broadcast.

It reads one JSON message per line from stdin, and writes one per line to stdout. Log to stderr.

Broadcast uses a star, so a message needs at most two hops. The first node is the hub.
State is in memory only. A kill therefore loses messages, and makes `generate` repeat its ids.
"""

import json
import sys
import threading
import time
from typing import Any

RESEND_PERIOD_SECONDS = 0.5
NOT_SUPPORTED = 10

Json = dict[str, Any]


class Node:
    def __init__(self) -> None:
        self.id = ""
        self.neighbours: list[str] = []
        self.last_msg_id = 0
        self.id_count = 0
        self.messages: set[int] = set()
        # The messages that each neighbour has yet to acknowledge. True marks those that a tick has seen.
        self.unacknowledged: dict[str, dict[int, bool]] = {}

    def on_message(self, envelope: Json) -> None:
        sender, body = envelope["src"], envelope["body"]
        kind = body["type"]
        # Gossip can reach a restarted node before `init` does. The sender will resend it.
        if not self.id and kind != "init":
            return
        if kind == "init":
            self.id = body["node_id"]
            hub, *others = body["node_ids"]
            self.neighbours = others if self.id == hub else [hub]
            self.unacknowledged = {peer: {} for peer in self.neighbours}
            self.reply(envelope, {"type": "init_ok"})
        elif kind == "echo":
            self.reply(envelope, {"type": "echo_ok", "echo": body["echo"]})
        elif kind == "generate":
            self.id_count += 1
            self.reply(envelope, {"type": "generate_ok", "id": f"{self.id}-{self.id_count}"})
        elif kind == "topology":
            # The suggested topology is only advice, and the star needs fewer hops.
            self.reply(envelope, {"type": "topology_ok"})
        elif kind == "broadcast":
            self.learn([body["message"]], sender)
            self.reply(envelope, {"type": "broadcast_ok"})
        elif kind == "read":
            self.reply(envelope, {"type": "read_ok", "messages": sorted(self.messages)})
        elif kind == "gossip":
            self.learn(body["messages"], sender)
            self.reply(envelope, {"type": "gossip_ok", "messages": body["messages"]})
        elif kind == "gossip_ok":
            for message in body["messages"]:
                self.unacknowledged[sender].pop(message, None)
        else:
            self.reply(envelope, {"type": "error", "code": NOT_SUPPORTED, "text": f"unknown type {kind}"})

    def on_tick(self) -> None:
        """Resends only messages that the previous tick saw too. Younger ones may still be in flight."""
        for peer in self.neighbours:
            overdue = sorted(message for message, seen in self.unacknowledged[peer].items() if seen)
            self.unacknowledged[peer] = dict.fromkeys(self.unacknowledged[peer], True)
            self.gossip(peer, overdue)

    def learn(self, messages: list[int], sender: str) -> None:
        """Stores messages, and passes the new ones to every neighbour but their sender."""
        news = [message for message in messages if message not in self.messages]
        self.messages.update(news)
        for peer in self.neighbours:
            if peer != sender:
                self.unacknowledged[peer].update(dict.fromkeys(news, False))
                self.gossip(peer, news)

    def gossip(self, peer: str, messages: list[int]) -> None:
        if messages:
            self.last_msg_id += 1
            self.send(peer, {"type": "gossip", "msg_id": self.last_msg_id, "messages": messages})

    def reply(self, request: Json, body: Json) -> None:
        """Answers only requests. Two nodes that answered replies would trade errors forever."""
        if "msg_id" in request["body"] and "in_reply_to" not in request["body"]:
            self.send(request["src"], {**body, "in_reply_to": request["body"]["msg_id"]})

    def send(self, dest: str, body: Json) -> None:
        sys.stdout.write(json.dumps({"src": self.id, "dest": dest, "body": body}) + "\n")
        sys.stdout.flush()


def main() -> None:
    node = Node()
    lock = threading.Lock()  # The timer and the input loop share the node and stdout.

    def tick_forever() -> None:
        while True:
            time.sleep(RESEND_PERIOD_SECONDS)
            with lock:
                node.on_tick()

    threading.Thread(target=tick_forever, daemon=True).start()
    for line in sys.stdin:
        with lock:
            node.on_message(json.loads(line))
    # Python can abort if the timer writes to stdout during the exit.
    lock.acquire()


if __name__ == "__main__":
    main()
