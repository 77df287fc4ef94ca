"""io_uring: its queues, and requests on files, sockets and time."""

import ctypes
import errno
import mmap
import os
import select
import socket
import struct

from show import AT_FDCWD, Memory, content, events, new, pack, raw, run, show, show_raw, unpack, vectors, zeros

NOP, READV, WRITEV, FSYNC, READ_FIXED, POLL = 0, 1, 2, 3, 4, 6
TIMEOUT, TIMEOUT_REMOVE, ACCEPT, CANCEL, LINK_TIMEOUT, CONNECT = range(11, 17)
OPENAT, CLOSE, READ, WRITE, SEND, RECV, RENAMEAT = 18, 19, 22, 23, 26, 27, 35
FIXED_FILE, DRAIN, LINK, HARDLINK = 1, 2, 4, 8
GETEVENTS, EXT_ARG = 1, 8
SOON = pack("2q", 0, 1_000_000)
NEVER = pack("2q", 9999, 0)


class Ring:
    """A request's tag is its number on its ring."""

    def __init__(self) -> None:
        parameters = zeros(120)
        self.descriptor = raw("io_uring_setup", 7, parameters)
        words = unpack("30I", parameters)
        self.slots = words[:2]
        self.submissions = words[10:20]
        self.completions = words[20:]
        self.memory = mmap.mmap(self.descriptor, self.submissions[6] + 4 * 8)
        self.entries = mmap.mmap(self.descriptor, 64 * 8, offset=0x10000000)
        self.count = 0
        self.kept: list[Memory] = []

    def word(self, offset: int) -> int:
        return int.from_bytes(self.memory[offset:offset + 4], "little")

    def add(self, operation: int, file: int = -1, memory: Memory | int = 0, size: int = 0, **more: int) -> None:
        if not isinstance(memory, int):
            self.kept.append(memory)
            memory = ctypes.addressof(memory)
        slot = self.count % 8
        fields = (operation, more.get("flags", 0), file, more.get("offset", 0), memory, size, more.get("options", 0))
        struct.pack_into("BB2xiqQIIQ24x", self.entries, 64 * slot, *fields, self.count)
        struct.pack_into("I", self.memory, self.submissions[6] + 4 * slot, slot)
        self.count += 1
        struct.pack_into("I", self.memory, self.submissions[1], self.count)

    def enter(self, awaited: int = 0) -> int:
        return raw("io_uring_enter", self.descriptor, self.count - self.word(self.submissions[0]), awaited, GETEVENTS)

    def results(self, count: int) -> list[int | str]:
        """Submits, waits for some completions, and returns their results by tag."""
        found: dict[int, int] = {}
        while len(found) < count:
            self.enter(1)
            head = self.word(self.completions[0])
            tag, result = struct.unpack_from("Qi", self.memory, self.completions[5] + 16 * (head % 16))
            found[tag] = result
            struct.pack_into("I", self.memory, self.completions[0], head + 1)
        return [errno.errorcode.get(-result, result) for _, result in sorted(found.items())]


def queues() -> None:
    show_raw("io_uring_setup without slots", 0, zeros(120))
    show_raw("io_uring_enter of a file", new("f"))
    ring = Ring()
    show("sizes", lambda: (ring.slots, os.readlink(f"/proc/self/fd/{ring.descriptor}"), events(ring.descriptor)))
    counter = raw("eventfd2")
    for _ in range(2):
        show_raw("io_uring_register a counter", ring.descriptor, 4, pack("i", counter), 1)
    for _ in range(20):
        ring.add(NOP)
        ring.enter()
    show("overflow", lambda: (ring.word(ring.submissions[4]), events(ring.descriptor), any(os.read(counter, 8))))
    show("nothing is lost", lambda: (ring.results(20), ring.word(ring.submissions[4])))
    soon = pack("16xP", ctypes.addressof(SOON))
    show_raw("io_uring_enter times out", ring.descriptor, 0, 1, GETEVENTS | EXT_ARG, soon, 24)
    ring.add(NOP, flags=LINK)
    ring.add(200)
    show("unknown operation", lambda: ring.results(2))
    probe = zeros(16 + 8 * 30)
    show("probe", lambda: (raw("io_uring_register", ring.descriptor, 8, probe, 30), probe.raw[16 + 8 * READ:][:3]))


def files() -> None:
    ring = Ring()
    ring.add(OPENAT, AT_FDCWD, pack("2s", b"a"), 0o600, options=os.O_RDWR | os.O_CREAT)
    file = int(ring.results(1)[0])
    parts = [pack("3s", b"one"), pack("3s", b"two")]
    room = zeros(9)
    ring.add(WRITEV, file, vectors(*parts), 2, offset=1, flags=LINK)
    ring.add(FSYNC, file, flags=LINK)
    ring.add(READ, file, room, 9, flags=LINK)
    ring.add(NOP)
    show("a short read breaks the chain", lambda: (ring.results(4), room.raw))
    ring.add(WRITE, 99, room, 1, flags=HARDLINK)
    ring.add(WRITE, file, parts[1], 3, offset=-1)
    show("hard link, and the position", lambda: (ring.results(2), os.lseek(file, 0, os.SEEK_CUR)))
    show_raw("io_uring_register files", ring.descriptor, 2, pack("2i", -1, file), 2)
    show_raw("io_uring_register buffers", ring.descriptor, 0, vectors(room), 1)
    name = pack("2s", b"b")
    ring.add(CLOSE, file)
    ring.add(READ_FIXED, 1, room, 4, flags=FIXED_FILE)
    ring.add(READ_FIXED, 1, room, 10, flags=FIXED_FILE)
    ring.add(READV, 0, vectors(room), 1, flags=FIXED_FILE)
    ring.add(RENAMEAT, AT_FDCWD, pack("2s", b"a"), AT_FDCWD % 2**32, offset=ctypes.addressof(name))
    show("fixed", lambda: (ring.results(5), room.raw, content("b")))


def sockets() -> None:
    ring = Ring()
    listener = socket.create_server(("127.0.0.1", 0))
    caller = socket.socket()
    caller.setblocking(False)
    address = pack("<H2s4s8x", socket.AF_INET, listener.getsockname()[1].to_bytes(2, "big"), b"\x7f\0\0\1")
    ring.add(ACCEPT, listener.fileno())
    ring.add(CONNECT, caller.fileno(), address, offset=16)
    accepted, connected = ring.results(2)
    room = zeros(4)
    ring.add(RECV, caller.fileno(), room, 4)
    ring.add(POLL, int(accepted), options=select.POLLOUT)
    show("only the poll ends", lambda: (connected, ring.results(1)))
    ring.add(SEND, int(accepted), pack("2s", b"hi"), 2)
    show("received", lambda: (ring.results(2), room.raw))
    ring.add(RECV, caller.fileno(), room, 4, flags=LINK)
    ring.add(LINK_TIMEOUT, memory=SOON, size=1)
    show("linked timeout expires", lambda: ring.results(2))
    ring.add(SEND, caller.fileno(), room, 4, flags=LINK)
    ring.add(LINK_TIMEOUT, memory=NEVER, size=1)
    show("linked timeout is cancelled", lambda: ring.results(2))
    ring.add(RECV, caller.fileno(), room, 4)
    ring.add(CANCEL, memory=ring.count - 1)
    ring.add(CANCEL, memory=999)
    show("cancelled", lambda: ring.results(3))


def timeouts() -> None:
    ring = Ring()
    ring.add(TIMEOUT, memory=NEVER, size=1, offset=1)
    ring.add(NOP)
    show("counted", lambda: ring.results(2))
    ring.add(TIMEOUT, memory=NEVER, size=1)
    ring.add(TIMEOUT_REMOVE, memory=ring.count - 1)
    show("removed", lambda: ring.results(2))
    ring.add(TIMEOUT, memory=SOON, size=1)
    ring.add(NOP, flags=DRAIN)
    show("drained", lambda: (ring.results(1), ring.results(1)))
    ring.add(TIMEOUT, memory=SOON, size=1)
    show("a timeout ends any wait", lambda: (ring.enter(5), ring.results(1)))


run(queues, files, sockets, timeouts)
