"""Answers the lines of each workload from memory. With `wrong`, it acknowledges every fifth update and drops it."""

import json
import sys
import time
from collections import defaultdict
from typing import Any

kind, variant = sys.argv[1:]
elements: list[Any] = []
lists: defaultdict[str, list[Any]] = defaultdict(list)
balances = {str(account): 1000 for account in range(3)}
leases: dict[Any, tuple[str, float]] = {}
updates = 0


def keeps() -> bool:
    global updates
    updates += 1
    return variant != "wrong" or updates % 5 != 0


def act(name: str, key: Any, value: Any) -> list[Any]:
    values = lists[str(key)]
    if name == "r":
        return [name, key, (values[-1] if values else None) if kind == "rw-register" else list(values)]
    if keeps():
        values.append(value)
    return [name, key, [len(values) - 1, value] if name == "send" else value]


def lock(request: dict[str, Any]) -> bool:
    holder, end = leases.get(request["key"], ("", 0.0))
    is_held = time.monotonic() < end
    if request["f"] == "release":
        return is_held and holder == request["value"] and bool(leases.pop(request["key"]))
    if not is_held and keeps():
        leases[request["key"]] = (request["value"], time.monotonic() + request["milliseconds"] / 1000)
    return not is_held


def perform(request: dict[str, Any]) -> Any:
    value = request["value"]
    match request["f"]:
        case "add" | "append" | "enqueue" if keeps():
            elements.append(value)
        case "read":
            return balances if kind == "bank" else sum(elements) if kind == "counter" else elements
        case "dequeue":
            return elements.pop(0) if elements else None
        case "drain":
            return [elements.pop(0) for _ in list(elements)]
        case "transfer":
            balances[str(value["from"])] -= value["amount"]
            balances[str(value["to"])] += value["amount"] if keeps() else 0
        case "acquire" | "release":
            return lock(request)
        case "txn" | "send":
            return [act(*action) for action in value]
        case "poll":
            offsets = request["offsets"].items()
            return [["poll", {key: list(enumerate(lists[key]))[offset:] for key, offset in offsets}]]
    return None


for line in sys.stdin:
    print(json.dumps({"type": "ok", "value": perform(json.loads(line))}), flush=True)
