"""Five stores. `stores.py NAME wrong` loses data in that store's way, and `stores.py NAME right` does not.

A disk error ends the process, so Seedbed reboots its node.
"""

import mmap
import os
import socket
import sys
import zlib
from select import select

IS_WRONG = sys.argv[2] == "wrong"
Pairs = dict[bytes, bytes]


def encode(pairs: Pairs) -> bytes:
    return b"".join(b"%d %s %s\n" % (zlib.crc32(key + value), key, value) for key, value in pairs.items())


def load(path: str) -> Pairs:
    """Reads records up to the first damaged one."""
    pairs: Pairs = {}
    if not os.path.exists(path):
        return pairs
    with open(path, "rb") as file:
        for line in file:
            fields = line[:-1].split(b" ", 2)
            if len(fields) < 3 or line != encode({fields[1]: fields[2]}):
                break
            pairs[fields[1]] = fields[2]
    return pairs


def write(path: str, mode: str, data: bytes, syncs: bool = True) -> None:
    with open(path, mode) as file:
        file.write(data)
        file.flush()
        if syncs:
            os.fsync(file)


def replace(path: str, data: bytes, syncs_folder: bool = True) -> None:
    write("next", "wb", data)
    os.rename("next", path)
    if syncs_folder:
        folder = os.open(".", os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)


class Log:
    """The wrong one answers without a sync."""

    def __init__(self) -> None:
        self.pairs = load("data")
        # This drops a torn record, and makes durable what a killed process has left in the page cache.
        replace("data", encode(self.pairs))

    def save(self, record: bytes) -> None:
        write("data", "ab", record, syncs=not IS_WRONG)


class Errors(Log):
    """The wrong one takes a failed write for a success."""

    def save(self, record: bytes) -> None:
        try:
            write("data", "ab", record)
        except OSError:
            if not IS_WRONG:
                raise


class Snapshot(Log):
    """The wrong one does not sync the folder after its rename."""

    def save(self, record: bytes) -> None:
        replace("data", encode(self.pairs), syncs_folder=not IS_WRONG)


class Compaction(Log):
    """The wrong one rewrites its only copy in place."""

    appends = 0

    def save(self, record: bytes) -> None:
        self.appends += 1
        if self.appends % 10:
            write("data", "ab", record)
        elif IS_WRONG:
            write("data", "wb", encode(self.pairs))
        else:
            replace("data", encode(self.pairs))


class Mapping(Log):
    """The wrong one syncs only the first page of its mapping."""

    def __init__(self) -> None:
        super().__init__()
        end = os.path.getsize("data")
        write("data", "ab", bytes(1 << 20))
        self.view = mmap.mmap(os.open("data", os.O_RDWR), 0)
        self.view.seek(end)

    def save(self, record: bytes) -> None:
        self.view.write(record)
        self.view.flush(0, mmap.PAGESIZE if IS_WRONG else self.view.tell())


def answer(store: Log, request: bytes) -> bytes:
    """A request is a line with a key, and for a write also a value."""
    key, _, value = request[:-1].partition(b" ")
    if value:
        store.pairs[key] = value
        store.save(encode({key: value}))
    return store.pairs.get(key, b"") + b"\n"


def serve(store: Log) -> None:
    listener = socket.create_server(("", 8080))
    requests: dict[socket.socket, bytes] = {}
    while True:
        for peer in select([listener, *requests], [], [])[0]:
            if peer is listener:
                requests[listener.accept()[0]] = b""
                continue
            request = requests.pop(peer)
            try:
                more = peer.recv(4096)
                if more.endswith(b"\n"):
                    peer.sendall(answer(store, request + more))
                    requests[peer] = b""
                elif more:
                    requests[peer] = request + more
            except (ConnectionError, TimeoutError):
                peer.close()


STORES = {"log": Log, "errors": Errors, "snapshot": Snapshot, "compaction": Compaction, "mapping": Mapping}
serve(STORES[sys.argv[1]]())
