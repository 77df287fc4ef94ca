#!/usr/bin/env python3
"""A test node that keeps all its state in Maelstrom's services. Usage: services.py WORKLOAD [SERVICE]

SERVICE names the key-value store. The node is correct on lin-kv, the default, and wrong on seq-kv or lww-kv.
Each request runs as a generator. It yields a call to a service, and resumes with the service's reply.
"""

import json
import random
import sys
from collections.abc import Callable, Generator
from typing import Any, TypeVar

NOT_SUPPORTED = 10
CRASH = 13
KEY_DOES_NOT_EXIST = 20
PRECONDITION_FAILED = 22
STORE = sys.argv[2] if len(sys.argv) > 2 else "lin-kv"

Result = TypeVar("Result")
Json = dict[str, Any]
Task = Generator[tuple[str, Json], Json, Result]


class ServiceError(Exception):
    """An unexpected error from a service. The request may still have taken effect."""


def call(service: str, body: Json, *expected_codes: int) -> Task[Json]:
    reply = yield service, body
    if reply["type"] == "error" and reply["code"] not in expected_codes:
        raise ServiceError(f"{service} answered error {reply['code']}")
    return reply


def read(key: str, default: Any) -> Task[Any]:
    reply = yield from call(STORE, {"type": "read", "key": key}, KEY_DOES_NOT_EXIST)
    return reply.get("value", default)


def update(key: str, default: Any, change: Callable[[Any], Any]) -> Task[Any]:
    """Applies the pure function `change` to a key atomically. Returns the value that it replaced."""
    while True:
        old = yield from read(key, default)
        new = change(old)
        # An operation that changes nothing takes effect at its read.
        if new == old:
            return old
        cas = {"type": "cas", "key": key, "from": old, "to": new, "create_if_not_exists": True}
        reply = yield from call(STORE, cas, KEY_DOES_NOT_EXIST, PRECONDITION_FAILED)
        # lww-kv ignores create_if_not_exists, so retrying would never end.
        if reply.get("code") == KEY_DOES_NOT_EXIST:
            reply = yield from call(STORE, {"type": "write", "key": key, "value": new})
        if reply["type"] != "error":
            return old


def g_set(body: Json) -> Task[Json]:
    if body["type"] == "read":
        return {"value": (yield from read("set", []))}
    element = body["element"]
    yield from update("set", [], lambda elements: elements if element in elements else [*elements, element])
    return {}


def counter(body: Json) -> Task[Json]:
    if body["type"] == "read":
        return {"value": (yield from read("counter", 0))}
    yield from update("counter", 0, lambda total: total + body["delta"])
    return {}


def proxy(body: Json) -> Task[Json]:
    reply = yield STORE, body
    return {field: value for field, value in reply.items() if field != "msg_id"}


def execute(database: Json, steps: list[list[Any]]) -> tuple[Json, list[list[Any]]]:
    """Returns the database after a transaction, and the transaction's steps with their reads filled in."""
    database, results = dict(database), []
    for function, key, value in steps:
        name = str(key)  # The keys of a JSON object are strings.
        if function == "r":
            value = database.get(name)
        elif function == "append":
            database[name] = [*database.get(name, []), value]
        else:
            database[name] = value
        results.append([function, key, value])
    return database, results


def transaction(body: Json) -> Task[Json]:
    snapshot = yield from update("database", {}, lambda database: execute(database, body["txn"])[0])
    return {"txn": execute(snapshot, body["txn"])[1]}


def kafka(body: Json) -> Task[Json]:
    if body["type"] == "send":
        log = yield from update(f"log-{body['key']}", [], lambda old: [*old, body["msg"]])
        return {"offset": len(log)}
    if body["type"] == "poll":
        messages = {}
        for key, start in body["offsets"].items():
            log = yield from read(f"log-{key}", [])
            if start < len(log):
                messages[key] = list(enumerate(log))[start:]
        return {"msgs": messages}
    if body["type"] == "commit_offsets":
        # A slow client must not move an offset back.
        def merge(old: Json) -> Json:
            return {**old, **{key: max(offset, old.get(key, 0)) for key, offset in body["offsets"].items()}}

        yield from update("offsets", {}, merge)
        return {}
    offsets = yield from read("offsets", {})
    return {"offsets": {key: offsets[key] for key in body["keys"] if key in offsets}}


def unique_id(_body: Json) -> Task[Json]:
    reply = yield from call("lin-tso", {"type": "ts"})
    return {"id": reply["ts"]}


# The function that serves each workload, and the request types that it accepts.
WORKLOADS: dict[str, tuple[Callable[[Json], Task[Json]], list[str]]] = {
    "g-set": (g_set, ["add", "read"]),
    "g-counter": (counter, ["add", "read"]),
    "pn-counter": (counter, ["add", "read"]),
    "lin-kv": (proxy, ["read", "write", "cas"]),
    "txn-list-append": (transaction, ["txn"]),
    "txn-rw-register": (transaction, ["txn"]),
    "kafka": (kafka, ["send", "poll", "commit_offsets", "list_committed_offsets"]),
    "unique-ids": (unique_id, ["generate"]),
}


def serve(workload: str, body: Json) -> Task[Json]:
    function, types = WORKLOADS[workload]
    if body["type"] == "init":
        return {"type": "init_ok"}
    if body["type"] not in types:
        return {"type": "error", "code": NOT_SUPPORTED, "text": f"unknown type {body['type']}"}
    try:
        return {"type": f"{body['type']}_ok", **(yield from function(body))}
    except ServiceError as error:
        return {"type": "error", "code": CRASH, "text": str(error)}


def send(src: str, dest: str, body: Json) -> None:
    sys.stdout.write(json.dumps({"src": src, "dest": dest, "body": body}) + "\n")
    sys.stdout.flush()


def main() -> None:
    if len(sys.argv) not in (2, 3) or sys.argv[1] not in WORKLOADS:
        sys.exit(f"usage: services.py {'|'.join(WORKLOADS)} [SERVICE]")
    # A random start keeps a restarted node from accepting replies to calls from before the kill.
    msg_id = random.randrange(2**30)
    open_calls: dict[int, tuple[Json, Task[Json]]] = {}
    for line in sys.stdin:
        envelope = json.loads(line)
        body = envelope["body"]
        try:
            if body.get("in_reply_to") in open_calls:
                request, task = open_calls.pop(body["in_reply_to"])
                service, question = task.send(body)
            elif "msg_id" in body and "in_reply_to" not in body:
                request, task = envelope, serve(sys.argv[1], body)
                service, question = next(task)
            else:
                continue
        except StopIteration as end:
            send(request["dest"], request["src"], {**end.value, "in_reply_to": request["body"]["msg_id"]})
        else:
            msg_id += 1
            open_calls[msg_id] = request, task
            send(request["dest"], service, {**question, "msg_id": msg_id})


if __name__ == "__main__":
    main()
