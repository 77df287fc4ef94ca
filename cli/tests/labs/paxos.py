#!/usr/bin/python3 -S
"""Single-decree Paxos without a disk. A test replaces MISTAKE to plant one."""
import json
import random
import sys
from typing import Any

MISTAKE = "none"

Body = dict[str, Any]


class Proposal:
    def __init__(self, value: Any) -> None:
        self.value = value
        self.waiting: list[tuple[str, int]] = []
        self.ballot = 0
        self.highest_accepted = 0
        self.awaited = "promise"
        self.votes: list[str] = []
        self.ticks_left = 0


class Node:
    def __init__(self, name: str, nodes: list[str]) -> None:
        self.name = name
        self.nodes = nodes
        self.round = 0
        self.promised: dict[str, int] = {}
        self.accepted: dict[str, tuple[int, Any]] = {}
        self.proposals: dict[str, Proposal] = {}
        self.random = random.Random(name)

    def send(self, to: str, **body: Any) -> None:
        print(json.dumps({"src": self.name, "dest": to, "body": body}))

    def prepare(self, key: str, proposal: Proposal) -> None:
        self.round += 1
        proposal.ballot = 10 * self.round + self.nodes.index(self.name)
        proposal.highest_accepted = 0
        proposal.awaited = "promise"
        proposal.votes = []
        proposal.ticks_left = self.random.randint(10, 20)
        for node in self.nodes:
            self.send(node, type="prepare", key=key, ballot=proposal.ballot)

    def on_tick(self) -> None:
        for key, proposal in self.proposals.items():
            proposal.ticks_left -= 1
            if proposal.ticks_left == 0:
                self.prepare(key, proposal)

    def on_decide(self, client: str, body: Body) -> None:
        key = body["key"]
        if key not in self.proposals:
            self.proposals[key] = Proposal(body["value"])
            self.prepare(key, self.proposals[key])
        self.proposals[key].waiting.append((client, body["msg_id"]))

    def on_request(self, proposer: str, body: Body) -> None:
        key, ballot = body["key"], body["ballot"]
        self.round = max(self.round, ballot // 10)
        if ballot < self.promised.get(key, 0):
            return
        self.promised[key] = ballot
        if body["type"] == "prepare":
            self.send(proposer, type="promise", key=key, ballot=ballot, accepted=self.accepted.get(key))
        else:
            self.accepted[key] = (ballot, body["value"])
            self.send(proposer, type="accepted", key=key, ballot=ballot)

    def on_reply(self, acceptor: str, body: Body) -> None:
        key = body["key"]
        proposal = self.proposals.get(key)
        if proposal is None or body["type"] != proposal.awaited:
            return
        if body["ballot"] != proposal.ballot and MISTAKE != "old-ballots":
            return
        if acceptor in proposal.votes and MISTAKE != "duplicates":
            return
        proposal.votes.append(acceptor)
        if body.get("accepted") and body["accepted"][0] > proposal.highest_accepted:
            proposal.highest_accepted, proposal.value = body["accepted"]
        if len(proposal.votes) <= len(self.nodes) // 2:
            return
        if proposal.awaited == "promise":
            proposal.awaited = "accepted"
            proposal.votes = []
            for node in self.nodes:
                self.send(node, type="accept", key=key, ballot=proposal.ballot, value=proposal.value)
        else:
            for client, request in self.proposals.pop(key).waiting:
                self.send(client, type="decide_ok", in_reply_to=request, value=proposal.value)


def main() -> None:
    first = json.loads(input())
    node = Node(first["body"]["node_id"], first["body"]["node_ids"])
    node.send(first["src"], type="init_ok", in_reply_to=first["body"]["msg_id"])
    sys.stdout.flush()
    for line in sys.stdin:
        message = json.loads(line)
        sender, body = message["src"], message["body"]
        if body["type"] == "tick":
            node.on_tick()
        elif body["type"] == "decide":
            node.on_decide(sender, body)
        elif body["type"] in ("prepare", "accept"):
            node.on_request(sender, body)
        else:
            node.on_reply(sender, body)
        sys.stdout.flush()


main()
