"""Copies inside the kernel, asynchronous I/O, and files in memory."""

import ctypes
import fcntl
import os
import socket

from show import PATIENCE, Memory, content, filled, new, pack, raw, run, show, show_filled, show_raw, unpack, vectors
from show import zeros

SPLICE_NONBLOCK = 2
AIO_READ = 0
AIO_WRITE = 1
AIO_SYNC = 2
AIO_WRITEV = 8


def sending_files() -> None:
    source = new("a", b"abcdef")
    target = new("b")
    near, far = socket.socketpair()
    offset = pack("q", 2)
    show_raw("sendfile from an offset", near.fileno(), source, offset, 3)
    show("sent", lambda: (far.recv(9), unpack("q", offset), os.lseek(source, 0, os.SEEK_CUR)))
    show_raw("sendfile to a file", target, source, None, 99)
    show_raw("sendfile at the end", target, source, None, 99)
    show_raw("sendfile to an appender", os.open("b", os.O_WRONLY | os.O_APPEND), source, zeros(8), 1)
    show_raw("sendfile from a writer", target, os.open("a", os.O_WRONLY), None, 1)
    show_raw("copy_file_range", source, pack("q", 1), target, None, 2)
    show_raw("copy_file_range past the end", source, pack("q", 4), target, pack("q", 10), 99)
    show("copied", lambda: (content("b"), os.lseek(target, 0, os.SEEK_CUR)))
    show_raw("copy_file_range overlapping", source, pack("q", 0), source, pack("q", 1), 3)
    show_raw("copy_file_range to a pipe", source, zeros(8), os.pipe()[1], None, 1)
    show_raw("copy_file_range with flags", source, None, target, None, 1, 1)


def splicing() -> None:
    source = new("a", b"abcdef")
    target = new("b")
    reader, writer = os.pipe()
    second_reader, second_writer = os.pipe()
    show_raw("splice an empty pipe", reader, None, target, None, 9, SPLICE_NONBLOCK)
    show_raw("tee an empty pipe", reader, second_writer, 9, SPLICE_NONBLOCK)
    show_raw("splice from a file", source, pack("q", 1), writer, None, 3)
    part = pack("2s", b"XY")
    show_raw("vmsplice", writer, vectors(part), 1)
    show_raw("tee", reader, second_writer, 99)
    show_raw("splice to a file", reader, None, target, pack("q", 1), 4)
    show_raw("splice between pipes", reader, None, second_writer, None, 9)
    show("spliced", lambda: (content("b"), os.read(second_reader, 99)))
    near, far = socket.socketpair()
    far.send(b"net")
    show_raw("splice from a socket", near.fileno(), None, writer, None, 9)
    show("splice to a socket", lambda: (raw("splice", reader, None, near.fileno(), None, 9), far.recv(9)))
    show_raw("splice without a pipe", source, None, target, None, 1)
    show_raw("splice at an offset of a pipe", reader, zeros(8), target, None, 1)
    show_raw("tee a file", source, writer, 1)
    show_raw("vmsplice a file", source, vectors(part), 1)


def asynchronous() -> None:
    file = new("a")
    counter = raw("eventfd2")
    show_raw("io_setup of nothing", 0, zeros(8))
    show_raw("io_setup with an old handle", 8, pack("Q", 1))
    context = filled("io_setup", "Q", 8, ...)[0]

    def request(operation: int, target: int, memory: Memory | None, length: int, offset: int) -> Memory:
        address = 0 if memory is None else ctypes.addressof(memory)
        # The last two fields ask for a count on the eventfd.
        return pack("Q8xHhIQQq8xII", 40 + operation, operation, 0, target, address, length, offset, 1, counter)

    def complete(name: str, block: Memory) -> None:
        show_raw(f"io_submit {name}", context, 1, pack("P", ctypes.addressof(block)))
        show_filled(f"io_getevents {name}", "Q8xqq", context, 1, 1, ..., pack("2q", PATIENCE, 0))
        show_filled(f"read the count of {name}", "Q", counter, ..., 8)

    data = pack("4s", b"data")
    parts = vectors(data, data)
    read = zeros(16)
    complete("write", request(AIO_WRITE, file, data, 4, 2))
    complete("vectors", request(AIO_WRITEV, file, parts, 2, 5))
    complete("sync", request(AIO_SYNC, file, None, 0, 0))
    finished = request(AIO_READ, file, read, 16, 0)
    complete("read", finished)
    show("asynchronous data", lambda: (read.raw, content("a")))
    show_raw("io_getevents times out", context, 1, 1, zeros(32), pack("2q", 0, 1000))
    show_raw("io_cancel too late", context, finished, zeros(32))
    bad = request(AIO_READ, 99, read, 1, 0)
    show_raw("io_submit closed", context, 1, pack("P", ctypes.addressof(bad)))
    show_raw("io_submit half", context, 2, pack("2P", ctypes.addressof(finished), ctypes.addressof(bad)))
    show_raw("io_destroy", context)
    show_raw("io_destroy twice", context)


def memory_files() -> None:
    file = raw("memfd_create", "note", os.MFD_CLOEXEC | os.MFD_ALLOW_SEALING)
    show("memory file", lambda: (os.write(file, b"abc"), os.pread(file, 9, 1), os.fstat(file).st_nlink))
    show("name of a memory file", lambda: os.readlink(f"/proc/self/fd/{file}"))
    show_raw("fcntl seals", file, fcntl.F_ADD_SEALS, fcntl.F_SEAL_SHRINK | fcntl.F_SEAL_GROW)
    show_raw("ftruncate sealed", file, 1)
    show_raw("pwrite64 beyond a seal", file, b"x", 1, 3)
    show_raw("pwrite64 within a seal", file, b"x", 1, 0)
    show_raw("memfd_create unknown flag", "note", 0x100)


run(sending_files, splicing, asynchronous, memory_files)
