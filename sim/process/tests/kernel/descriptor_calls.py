"""Descriptors, pipes, counters, and waiting for them."""

import fcntl
import os
import resource
import select
import signal
import termios

from show import Argument, content, events, filled, new, outcome, pack, raw, run, show, show_filled, show_raw, spawn
from show import IS_ARM, status, unpack, until, zeros

CLOSE_RANGE_CLOEXEC = 4
EFD_SEMAPHORE = 1
EPOLL_EVENT = "IQ" if IS_ARM else "=IQ"


def copies() -> None:
    file = new("a", b"abcdef")
    show_raw("dup", file)
    show_raw("dup2", file, 10)
    show_raw("dup2 onto itself", file, file)
    show_raw("dup2 closed", 99, 10)
    show_raw("dup3", file, 11, os.O_CLOEXEC)
    show_raw("dup3 onto itself", file, file)
    show_raw("fcntl copies", file, fcntl.F_DUPFD, 10)
    show("shared position", lambda: [os.read(copy, 1) for copy in (file, 4, 10, 11, 12)])
    show("own flags", lambda: [fcntl.fcntl(copy, fcntl.F_GETFD) for copy in (file, 4, 10, 11, 12)])
    fcntl.fcntl(10, fcntl.F_SETFL, os.O_APPEND | os.O_WRONLY)
    show("shared flags", lambda: oct(fcntl.fcntl(file, fcntl.F_GETFL)))
    show_filled("ioctl counts the rest", "i", file, termios.FIONREAD, ...)
    show_raw("ioctl of a terminal", file, termios.TCGETS, zeros(64))
    show("close_range marks", lambda: (raw("close_range", 10, 10, CLOSE_RANGE_CLOEXEC), os.get_inheritable(10)))
    show_raw("close_range", 5, 11)
    show_raw("close_range backwards", 11, 5)
    for copy in (4, 10, 11, 12):
        show_raw(f"fcntl {copy} after close_range", copy, fcntl.F_GETFD)
    show_raw("setrlimit", resource.RLIMIT_NOFILE, pack("2q", 7, 20))
    show_filled("getrlimit", "2q", resource.RLIMIT_NOFILE, ...)
    show("up to the limit", lambda: [outcome(lambda: os.dup(file)) for _ in range(3)])
    show_raw("creat over the limit", "b", 0o644)
    show("nothing was created", lambda: os.path.exists("b"))
    show_raw("dup2 over the limit", file, 7)
    show_raw("fcntl over the limit", file, fcntl.F_DUPFD, 7)
    show_filled("prlimit64", "2q", 0, resource.RLIMIT_NOFILE, pack("2q", 20, 20), ...)
    show_raw("dup below the new limit", file)
    show_raw("setrlimit above the hard limit", resource.RLIMIT_NOFILE, pack("2q", 20, 21))
    show_raw("setrlimit soft above hard", resource.RLIMIT_NOFILE, pack("2q", 20, 19))


def pipes() -> None:
    reader, writer = os.pipe2(os.O_NONBLOCK)
    show("empty pipe", lambda: os.read(reader, 1))
    show("fill pipe", lambda: os.write(writer, bytes(100_000)))
    show("full pipe", lambda: os.write(writer, b"x"))
    show_raw("fcntl pipe size", writer, fcntl.F_GETPIPE_SZ)
    show_filled("ioctl counts a pipe", "i", reader, termios.FIONREAD, ...)
    show("pipe events", lambda: (events(reader), events(writer)))
    show("seek a pipe", lambda: os.lseek(reader, 0, 0))
    show("sync a pipe", lambda: os.fsync(reader))
    os.close(reader)
    show("broken pipe", lambda: os.write(writer, b"x"))
    show("broken events", lambda: events(writer))
    reader, writer = filled("pipe", "2i", ...)
    child = spawn(lambda: os.write(writer, bytes(200_000)))
    os.close(writer)
    show("long write", lambda: (sum(map(len, iter(lambda: os.read(reader, 70_000), b""))), status(child)))
    show("ended events", lambda: events(reader))


def fifos() -> None:
    os.mkfifo("p")
    show_raw("open a FIFO without a reader", "p", os.O_WRONLY | os.O_NONBLOCK)
    reader = os.open("p", os.O_RDONLY | os.O_NONBLOCK)
    show("no writer yet", lambda: (events(reader), os.read(reader, 1)))
    writer = os.open("p", os.O_WRONLY)
    show("empty FIFO", lambda: os.read(reader, 1))
    show("through a FIFO", lambda: (os.write(writer, b"ab"), os.read(reader, 1), os.stat("p").st_size))
    os.close(writer)
    show("writer left", lambda: events(reader))
    os.close(reader)
    child = spawn(lambda: os.write(os.open("p", os.O_WRONLY), b"met"))
    show("opens wait for each other", lambda: (content("p"), status(child)))


def counters() -> None:
    plain = raw("eventfd", 3)
    show_raw("write a counter", plain, pack("Q", 4), 8)
    show_filled("read a counter", "Q", plain, ..., 8)
    single = raw("eventfd2", 2, os.O_NONBLOCK | EFD_SEMAPHORE)
    for _ in range(3):
        show_filled("read a semaphore", "Q", single, ..., 8)
    show_raw("write too little", single, zeros(4), 4)
    show_raw("write the most", single, pack("Q", 2**64 - 2), 8)
    show_raw("write an overflow", single, pack("Q", 1), 8)
    show("full counter", lambda: events(single))


def epolls() -> None:
    reader, writer = os.pipe()
    poller = raw("epoll_create", 1)
    show_raw("epoll_create of nothing", 0)

    def control(name: str, operation: int, file: int, mask: int = select.EPOLLIN) -> None:
        show_raw(f"epoll_ctl {name}", poller, operation, file, pack(EPOLL_EVENT, mask, 77))

    control("adds", 1, reader)
    control("adds twice", 1, reader)
    control("changes a stranger", 3, writer)
    control("adds a file", 1, new("a"))
    control("adds itself", 1, poller)
    show_filled("epoll_wait times out", EPOLL_EVENT, poller, ..., 1, 5)
    show_filled("epoll_pwait2 times out", EPOLL_EVENT, poller, ..., 1, pack("2q", 0, 1000), None, 8)
    os.write(writer, b"x")
    show_filled("epoll_wait", EPOLL_EVENT, poller, ..., 1, -1)
    show_filled("epoll_pwait", EPOLL_EVENT, poller, ..., 1, -1, zeros(8), 8)
    show_filled("epoll_pwait2", EPOLL_EVENT, poller, ..., 1, None, None, 8)
    outer = select.epoll()
    outer.register(poller, select.EPOLLIN)
    show("nested", lambda: outer.poll(0))
    for name, flag in (("edge", select.EPOLLET), ("one shot", select.EPOLLONESHOT)):
        control(name, 3, reader, select.EPOLLIN | flag)
        show(f"{name} twice", lambda: [raw("epoll_wait", poller, zeros(16), 1) for _ in range(2)])
        os.write(writer, b"x")
        show_raw(f"epoll_wait {name} after more", poller, zeros(16), 1)
    control("rearms", 3, reader)
    os.close(reader)
    show_raw("epoll_wait after close", poller, zeros(16), 1)


def polls() -> None:
    reader, writer = os.pipe()
    timeouts: dict[str, Argument] = {"poll": 5, "ppoll": pack("2q", 0, 1000)}
    for name, timeout in timeouts.items():
        asked = pack("ihh" * 4, reader, 1, 0, writer, 4, 0, 99, 1, 0, -1, 1, 9)
        show(name, lambda: (raw(name, asked, 4, timeout), unpack("6xh" * 4, asked)))
        show_raw(f"{name} times out", asked, 1, timeout)
    for name in ("select", "pselect6"):
        sets = [pack("Q", 1 << reader), pack("Q", 1 << writer)]
        show(name, lambda: (raw(name, 9, *sets), [unpack("Q", each) for each in sets]))
        left = pack("2q", 0, 1000)
        show(f"{name} times out", lambda: (raw(name, 9, pack("Q", 1 << reader), 0, 0, left), unpack("2q", left)))
        show_raw(f"{name} closed", 21, pack("Q", 1 << 20), 0, 0, zeros(16))
    signal.signal(signal.SIGUSR1, lambda *_: None)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    signal.raise_signal(signal.SIGUSR1)
    show_raw("ppoll lets a signal in", None, 0, None, zeros(8), 8)
    show("mask after ppoll", lambda: signal.pthread_sigmask(signal.SIG_BLOCK, []))


def signalled_input() -> None:
    reader, writer = os.pipe()
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGIO])
    fcntl.fcntl(reader, fcntl.F_SETOWN, os.getpid())
    show("owner of a pipe", lambda: fcntl.fcntl(reader, fcntl.F_GETOWN) == os.getpid())
    show("without O_ASYNC", lambda: (os.write(writer, b"x"), os.read(reader, 1), signal.sigpending()))
    fcntl.fcntl(reader, fcntl.F_SETFL, os.O_ASYNC)
    show("with O_ASYNC", lambda: (os.write(writer, b"x"), until(signal.sigpending), signal.sigpending()))


run(copies, pipes, fifos, counters, epolls, polls, signalled_input)
