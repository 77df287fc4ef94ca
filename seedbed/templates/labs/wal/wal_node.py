#!/usr/bin/python3
"""A map in memory, and a log of its changes. LAB.md lists the stages."""

import json
import sys


def todo(task: str) -> Exception:
    return NotImplementedError(f"not yet implemented: {task}")


class Store:
    def __init__(self) -> None:
        self.pairs: dict[str, str] = {}
        # Stage log: open a file in the working folder, and apply its records in order.
        # Stage sync: sync the file. Open the folder "." with os.open and sync it too, which makes the name durable.
        #     A power loss can leave a last record that is short or holds zeros. Cut it off the file.
        # Stage damage: do the same with a record that has a wrong checksum.
        # Stage errors: let every OSError end the process. Never retry a failed sync.

    def get(self, key: str) -> str | None:
        """Returns None for a missing key."""
        raise todo("stage memory: return the key's value")

    def write(self, key: str, value: str | None) -> None:
        """Sets a key, or deletes it if value is None. The client gets its answer when this returns."""
        # Stage log: first append a record with the change, and flush Python's buffer.
        # Stage sync: sync the file, with os.fsync.
        # Stage damage: give the record a length and a checksum, from zlib.crc32.
        # Stage checkpoint: call checkpoint when the log has grown by 32 KiB.
        raise todo("stage memory: change the map")

    def checkpoint(self) -> None:
        """Replaces the log by a new file with one record for each pair. A power loss must leave one of them whole."""
        raise todo("stage checkpoint: write and sync a temporary file, rename it, and sync the folder")


def serve(store: Store) -> None:
    """Answers one request in each line. You need not change it."""
    for line in sys.stdin:
        request = json.loads(line)
        value = None
        if request["f"] == "get":
            value = store.get(request["key"])
        elif request["f"] == "put":
            store.write(request["key"], request["value"])
        elif request["f"] == "delete":
            store.write(request["key"], None)
        else:
            raise ValueError(f"unknown request: {request}")
        print(json.dumps({"type": "ok", "value": value}), flush=True)


serve(Store())
