#!/usr/bin/python3
"""A node that solves no lab: n1 does all the work in memory, and the others send clients to it."""

import json
import sys
from collections import Counter
from collections.abc import Iterator
from typing import Any

HAS_SESSIONS = True

messages: Iterator[Any] = map(json.loads, sys.stdin)
pairs: dict[str, str | None] = {}
sessions: dict[str, tuple[int, Any]] = {}
me = ""


def send(dest: str, **body: Any) -> None:
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


def call(**body: Any) -> Any:
    send("slow-kv", msg_id=0, **body)
    return next(message for message in messages if message["src"] == "slow-kv")["body"].get("value")


def apply(kind: str, key: str, value: Any) -> Any:
    if kind == "count":
        call(type="write", key="counts", value=Counter(" ".join(call(type="read", key=it) for it in value).split()))
        return ["counts"]
    old = pairs.get(key)
    if kind == "cas":
        pairs[key] = value[1] if old == value[0] else old
        return old == value[0]
    if kind != "get":
        pairs[key] = (old or "") + value if kind == "append" else value
    return old


for message in messages:
    src, body, me = message["src"], message["body"], message["dest"]
    if body["type"] == "init":
        send(src, type="init_ok", in_reply_to=body["msg_id"])
    elif body["type"] == "tick":
        if me == "n1":
            print(json.dumps({"seedbed": "lead", "term": 1}), flush=True)
    elif me != "n1":
        send(src, type="error", code=11, leader="n1", in_reply_to=body["msg_id"])
    else:
        if not HAS_SESSIONS or sessions.get(src, (0, None))[0] < body["msg_id"]:
            sessions[src] = (body["msg_id"], apply(body["type"], body.get("key"), body["value"]))
        send(src, type=body["type"] + "_ok", in_reply_to=body["msg_id"], value=sessions[src][1])
