"""Answers Seedbed's lines of JSON from an embedded store. `docs/results/shelf.md` gives the rules of such a driver."""

import json
import os
import sys
from collections.abc import Iterable
from pathlib import Path

# The folder into which `seedbed shelf` has unpacked the system's package.
PACKAGE = Path(os.environ["SHELF"])
ERRORS_MAX = 3
TWIN_BYTES = 16

Change = tuple[bytes, bytes | None]


class Store:
    def write(self, changes: list[Change]) -> None:
        """Commits the changes atomically and durably. A change without a value deletes its key."""
        raise NotImplementedError

    def get(self, key: bytes) -> bytes | None:
        raise NotImplementedError

    def scan(self, start: bytes, end: bytes) -> Iterable[tuple[bytes, bytes]]:
        raise NotImplementedError

    def close(self) -> None:
        raise NotImplementedError


def twin(key: bytes, value: bytes | None) -> Change:
    return b"~" + key, value and value[:TWIN_BYTES]


def perform(store: Store, name: str, key: bytes, argument: str | list[str] | None) -> object:
    if isinstance(argument, list):
        start, end = argument
        return [[key.decode(), value.decode()] for key, value in store.scan(start.encode(), end.encode())]
    if name == "get":
        value = store.get(key)
        twin_key, expected = twin(key, value)
        if store.get(twin_key) != expected:
            print(f"half a commit: {key.decode()} differs from its twin", file=sys.stderr)
        return value and value.decode()
    value = None if argument is None else argument.encode()
    store.write([(key, value), twin(key, value)])
    return None


def serve(store: Store) -> None:
    # A store may skip the sync for a value that it already has.
    store.write([(b"~opened", os.urandom(8))])
    errors = 0
    for line in sys.stdin:
        request = json.loads(line)
        try:
            value = perform(store, request["f"], (request["key"] or "").encode(), request["value"])
            answer = {"type": "ok", "value": value}
        except Exception as error:
            errors += 1
            print(repr(error), file=sys.stderr)
            answer = {"type": "info", "error": repr(error)}
        print(json.dumps(answer), flush=True)
        if errors == ERRORS_MAX:
            store.close()
            sys.exit(1)
