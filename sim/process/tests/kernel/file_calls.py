"""The content of files: reading, writing, holes, syncs, limits and locks."""

import fcntl
import mmap
import os
import resource
import signal
import struct

from show import AT_EMPTY_PATH, PAGE, content, filled, new, outcome, pack, raw, run, show, show_raw, spawn, status
from show import vectors

MIB = 1 << 20
KEEP_SIZE = 1
PUNCH_HOLE = 2
STATX_DIOALIGN = 0x2000


def reading_and_writing() -> None:
    show_raw("open missing", "a", os.O_RDONLY)
    file = raw("open", "a", os.O_RDWR | os.O_CREAT, 0o644)
    show("create twice", lambda: os.open("a", os.O_CREAT | os.O_EXCL))
    show("below a file", lambda: os.open("a/b", os.O_CREAT))
    show("write", lambda: os.write(file, b"hello"))
    show("hole", lambda: (os.pwrite(file, b"x", 8), os.pread(file, 20, 0)))
    show("position", lambda: (os.lseek(file, 0, os.SEEK_CUR), os.lseek(file, -1, os.SEEK_END)))
    show("before the start", lambda: os.lseek(file, -99, os.SEEK_CUR))
    show_raw("lseek from nowhere", file, 0, 9)
    show("negative offset", lambda: os.pread(file, 1, -1))
    show("append", lambda: (os.pwrite(os.open("a", os.O_WRONLY | os.O_APPEND), b"!", 0), content("a")))
    show("read a writer", lambda: os.read(os.open("a", os.O_WRONLY), 1))
    show("write a reader", lambda: os.write(os.open("a", os.O_RDONLY), b"x"))
    show_raw("pread64 into nowhere", file, 8, 1, 0)
    show_raw("ftruncate", file, 2)
    show_raw("ftruncate a reader", os.open("a", os.O_RDONLY), 0)
    show_raw("truncate longer", "a", 4)
    show_raw("truncate below zero", "a", -1)
    show_raw("truncate a folder", ".", 0)
    show("truncated", lambda: content("a"))
    show("creat empties", lambda: (os.write(raw("creat", "a", 0o600), b"c"), content("a")))
    os.unlink("a")
    show("after unlink", lambda: (os.pwrite(file, b"d", 1), os.pread(file, 9, 0), os.fstat(file).st_nlink))
    os.close(file)
    show_raw("close twice", file)


def scattering() -> None:
    file = new("a")
    parts = [pack("2s", b"ab"), pack("3s", b"cde")]
    both = vectors(*parts)
    show_raw("writev", file, both, 2)
    show_raw("pwritev", file, both, 2, 3)
    show_raw("pwritev2 at the position", file, both, 1, -1)
    show_raw("pwritev2 appending", file, both, 2, 0, 0, os.RWF_APPEND)
    show_raw("pwritev2 syncing", file, both, 1, 1, 0, os.RWF_DSYNC)
    show_raw("pwritev2 unknown flag", file, both, 1, 0, 0, 1 << 30)
    show("gathered", lambda: (content("a"), os.lseek(file, 0, os.SEEK_CUR)))
    for name, offset in (("preadv", 1), ("preadv2", 2), ("preadv2", -1), ("readv", 0)):
        show(f"{name} {offset}", lambda: (raw(name, file, both, 2, offset), [part.raw for part in parts]))
    show_raw("readv of no parts", file, both, 0)
    show_raw("readv of too many parts", file, both, 1025)


def syncs() -> None:
    file = new("a", b"kept")
    for name in ("fsync", "fdatasync", "syncfs"):
        show_raw(name, file)
        show_raw(f"{name} closed", 99)
    show_raw("sync")
    show_raw("fsync a folder", os.open(".", os.O_RDONLY))
    show_raw("fsync a reader", os.open("a", os.O_RDONLY))
    show("synchronous", lambda: (os.write(os.open("a", os.O_WRONLY | os.O_SYNC), b"K"), content("a")))


def holes() -> None:
    file = new("a")
    os.ftruncate(file, 12 * MIB)
    show("blocks of a hole", lambda: os.fstat(file).st_blocks < 64)
    show("no data", lambda: os.lseek(file, 0, os.SEEK_DATA))
    # File systems round differently, but none to more than a huge page.
    os.pwrite(file, b"x" * PAGE, 4 * MIB)
    show("first hole", lambda: os.lseek(file, 5, os.SEEK_HOLE))
    show("first data", lambda: os.lseek(file, 0, os.SEEK_DATA))
    show("inside data", lambda: os.lseek(file, 4 * MIB + 7, os.SEEK_DATA))
    show("second hole", lambda: 4 * MIB + PAGE <= os.lseek(file, 4 * MIB, os.SEEK_HOLE) <= 6 * MIB)
    show("data after the last", lambda: os.lseek(file, 8 * MIB, os.SEEK_DATA))
    show("hole at the end", lambda: os.lseek(file, 12 * MIB, os.SEEK_HOLE))
    show_raw("fallocate punches bytes", file, PUNCH_HOLE | KEEP_SIZE, 4 * MIB + 1, 2)
    show("punched bytes", lambda: os.pread(file, 4, 4 * MIB))
    show_raw("fallocate punches all", file, PUNCH_HOLE | KEEP_SIZE, 0, 16 * MIB)
    show("punched all", lambda: (os.pread(file, 4, 4 * MIB), os.fstat(file).st_size))
    show("no data again", lambda: os.lseek(file, 0, os.SEEK_DATA))
    show_raw("fallocate punches and grows", file, PUNCH_HOLE, 0, 1)
    small = new("b", b"abc")
    show("hole of a dense file", lambda: os.lseek(small, 0, os.SEEK_HOLE))
    show_raw("fallocate nothing", small, 0, 0, 0)
    show_raw("fallocate a reader", os.open("b", os.O_RDONLY), 0, 0, 1)
    show("fallocate keeps the size", lambda: (raw("fallocate", small, KEEP_SIZE, 0, 9 * PAGE), content("b")))
    show("fallocate grows", lambda: (raw("fallocate", small, 0, 1, 5), content("b")))


def direct() -> None:
    file = new("a", bytes(2 * PAGE))
    page = mmap.mmap(-1, PAGE)
    page.write(b"direct")
    # An old tmpfs refuses the flag, and a new one ignores it.
    outcome(lambda: fcntl.fcntl(file, fcntl.F_SETFL, os.O_DIRECT))
    show("aligned write", lambda: (os.pwritev(file, [page], PAGE), content("a")[PAGE:PAGE + 7]))
    show("aligned read", lambda: (os.preadv(file, [page], 0), page[:7]))
    alignment = filled("statx", "156xI96x", file, "", AT_EMPTY_PATH, STATX_DIOALIGN, ...)[0]
    refusals = [outcome(lambda: os.pwritev(file, [page], 7)), outcome(lambda: os.pwrite(file, b"abc", 0))]
    allowed = ["EINVAL"] if alignment else ["EINVAL", "3", str(PAGE)]
    show("unaligned writes fail where statx says so", lambda: [refusal in allowed for refusal in refusals])


def size_limit() -> None:
    file = new("a")
    signal.signal(signal.SIGXFSZ, lambda *_: None)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGXFSZ])
    # The limit is far above the output's size, in case that goes to a file.
    resource.setrlimit(resource.RLIMIT_FSIZE, (MIB, MIB))
    show("write across the limit", lambda: (os.pwrite(file, b"abcd", MIB - 2), signal.sigpending()))
    show("write at the limit", lambda: os.pwrite(file, b"a", MIB))
    show("signal of the limit", signal.sigpending)
    show_raw("ftruncate over the limit", file, MIB + 1)
    show_raw("fallocate over the limit", file, 0, MIB, 1)
    show("size at the limit", lambda: os.fstat(file).st_size)


def whole_locks() -> None:
    new("a")
    for path in ("a", "."):
        first = os.open(path, os.O_RDONLY)
        second = os.open(path, os.O_RDONLY)
        show_raw(f"flock {path} shared", first, fcntl.LOCK_SH)
        show_raw(f"flock {path} shared twice", second, fcntl.LOCK_SH)
        show_raw(f"flock {path} upgrade", second, fcntl.LOCK_EX | fcntl.LOCK_NB)
        copy = os.dup(first)
        os.close(first)
        show_raw(f"flock {path} held by a copy", second, fcntl.LOCK_EX | fcntl.LOCK_NB)
        os.close(copy)
        show_raw(f"flock {path} after close", second, fcntl.LOCK_EX | fcntl.LOCK_NB)
        waiter = spawn(lambda: fcntl.flock(os.open(path, os.O_RDONLY), fcntl.LOCK_EX))
        fcntl.flock(second, fcntl.LOCK_UN)
        show(f"flock {path} waiter", lambda: status(waiter))


def lock(file: int, command: int, kind: int, start: int, length: int) -> tuple[int, ...]:
    return struct.unpack("hhqqi4x", fcntl.fcntl(file, command, struct.pack("hhqqi4x", kind, 0, start, length, 0)))


def range_locks() -> None:
    file = new("a")
    other = os.open("a", os.O_RDWR)
    fcntl.lockf(file, fcntl.LOCK_EX, 10, 0)
    fcntl.lockf(file, fcntl.LOCK_UN, 2, 4)

    def stranger() -> None:
        show("split lock", lambda: lock(file, fcntl.F_GETLK, fcntl.F_RDLCK, 5, 9)[:4])
        show("holder", lambda: lock(file, fcntl.F_GETLK, fcntl.F_RDLCK, 0, 1)[4] == os.getppid())
        show("lock the gap", lambda: fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 2, 4))
        show("lock a held range", lambda: fcntl.lockf(file, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 3))

    status(spawn(stranger))
    show("description against process", lambda: lock(other, fcntl.F_OFD_SETLK, fcntl.F_WRLCK, 0, 1))
    os.close(os.open("a", os.O_RDONLY))
    show("any close unlocks", lambda: lock(other, fcntl.F_OFD_SETLK, fcntl.F_WRLCK, 0, 1))
    show("holder is a description", lambda: lock(file, fcntl.F_OFD_GETLK, fcntl.F_WRLCK, 0, 0))
    show("write lock of a reader", lambda: fcntl.lockf(os.open("a", os.O_RDONLY), fcntl.LOCK_EX))


def deadlock() -> None:
    file = new("a")
    reader, writer = os.pipe()
    fcntl.lockf(file, fcntl.LOCK_EX, 1, 0)

    def cross(byte: int) -> bytes:
        result = outcome(lambda: fcntl.lockf(file, fcntl.LOCK_EX, 1, byte))
        fcntl.lockf(file, fcntl.LOCK_UN)
        return result.encode()

    def rival() -> None:
        fcntl.lockf(file, fcntl.LOCK_EX, 1, 1)
        os.write(writer, b"x")
        os.write(writer, cross(0))

    spawn(rival)
    os.read(reader, 1)
    # Whoever comes second is refused.
    show("deadlock", lambda: sorted([cross(1), os.read(reader, 99)]))
    os.wait()


run(reading_and_writing, scattering, syncs, holes, direct, size_limit, whole_locks, range_locks, deadlock)
