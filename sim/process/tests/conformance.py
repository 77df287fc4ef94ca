"""Makes system calls in the current folder and on loopback, and prints each result or error number."""

import ctypes
import errno
import fcntl
import mmap
import os
import select
import signal
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Callable
from typing import Any

LOCAL = "127.0.0.1"


def show(name: str, call: Callable[[], Any]) -> None:
    try:
        print(name, repr(call()))
    except OSError as error:
        print(name, errno.errorcode.get(error.errno or 0, type(error).__name__))


def events(file: socket.socket | int) -> int:
    """The events of poll(2), after the kernel has had time to deliver."""
    time.sleep(0.05)
    poller = select.poll()
    poller.register(file, select.POLLIN | select.POLLOUT | select.POLLRDHUP)
    return sum(mask for _, mask in poller.poll(0))


def connected() -> tuple[socket.socket, socket.socket]:
    with socket.create_server((LOCAL, 0)) as server:
        return socket.create_connection(server.getsockname()), server.accept()[0]


def paired() -> tuple[socket.socket, socket.socket]:
    return socket.socketpair()


def files() -> None:
    show("open missing", lambda: os.open("a", os.O_RDONLY))
    file = os.open("a", os.O_RDWR | os.O_CREAT)
    show("create twice", lambda: os.open("a", os.O_CREAT | os.O_EXCL))
    show("below a file", lambda: os.open("a/b", os.O_CREAT))
    show("write", lambda: os.write(file, b"hello"))
    show("hole", lambda: (os.pwrite(file, b"x", 8), os.pread(file, 20, 0)))
    show("position", lambda: (os.lseek(file, 0, os.SEEK_CUR), os.lseek(file, -1, os.SEEK_END)))
    show("before the start", lambda: os.lseek(file, -99, os.SEEK_CUR))
    show("append", lambda: (os.pwrite(os.open("a", os.O_WRONLY | os.O_APPEND), b"!", 0), os.pread(file, 20, 0)))
    show("read a writer", lambda: os.read(os.open("a", os.O_WRONLY), 1))
    show("write a reader", lambda: os.write(os.open("a", os.O_RDONLY), b"x"))
    show("truncate", lambda: os.ftruncate(file, 2))
    show("size", lambda: os.fstat(file).st_size)
    show("vectors", lambda: (os.pwritev(file, [b"a", b"bc"], 0), os.pread(file, 9, 0)))
    with mmap.mmap(file, 3) as mapped:
        mapped[0:1] = b"M"
        show("mapping", lambda: (os.pwrite(file, b"W", 1), os.pread(file, 3, 0), mapped[:]))
    os.makedirs("d/e")
    show("mkdir twice", lambda: os.mkdir("d"))
    show("mkdir below nothing", lambda: os.mkdir("x/y"))
    show("rmdir full", lambda: os.rmdir("d"))
    show("rmdir a file", lambda: os.rmdir("a"))
    show("unlink a folder", lambda: os.unlink("d"))
    show("write a folder", lambda: os.open("d", os.O_WRONLY))
    show("rename into itself", lambda: os.rename("d", "d/e/f"))
    show("rename a file onto a folder", lambda: os.rename("a", "d"))
    show("rename a folder onto a file", lambda: os.rename("d", "a"))
    show("rename a folder", lambda: os.rename("d", "g"))
    show("link", lambda: os.link("a", "g/b"))
    show("link twice", lambda: os.link("a", "g/b"))
    show("list", lambda: (sorted(os.listdir(".")), sorted(os.listdir("g"))))
    show("lock", lambda: fcntl.flock(file, fcntl.LOCK_EX))
    show("lock twice", lambda: fcntl.flock(os.open("g/b", os.O_RDONLY), fcntl.LOCK_SH | fcntl.LOCK_NB))
    show("unlink", lambda: os.unlink("a"))
    show("read after unlink", lambda: os.pread(file, 9, 0))
    os.close(file)
    show("close twice", lambda: os.close(file))


def pipes() -> None:
    reader, writer = os.pipe2(os.O_NONBLOCK)
    show("empty pipe", lambda: os.read(reader, 1))
    show("fill pipe", lambda: os.write(writer, bytes(100_000)))
    show("full pipe", lambda: os.write(writer, b"x"))
    show("pipe events", lambda: (events(reader), events(writer)))
    show("seek a pipe", lambda: os.lseek(reader, 0, 0))
    show("sync a pipe", lambda: os.fsync(reader))
    os.close(reader)
    show("broken pipe", lambda: os.write(writer, b"x"))
    # The stubs of older versions of mypy lack eventfd.
    linux: Any = os
    counter = linux.eventfd(0, linux.EFD_NONBLOCK)
    show("empty eventfd", lambda: linux.eventfd_read(counter))
    poller = select.epoll()
    poller.register(counter, select.EPOLLIN | select.EPOLLET)
    show("watch twice", lambda: poller.register(counter))
    show("unwatch a stranger", lambda: poller.modify(writer, select.EPOLLIN))
    linux.eventfd_write(counter, 2)
    show("edges", lambda: (len(poller.poll(0)), len(poller.poll(0)), linux.eventfd_read(counter)))
    show("select", lambda: [len(ready) for ready in select.select([counter], [counter], [], 0.01)])


def listeners() -> None:
    server = socket.socket()
    show("unbound name", server.getsockname)
    show("foreign address", lambda: server.bind(("192.0.2.1", 0)))
    server.bind((LOCAL, 0))
    address = server.getsockname()
    show("bind twice", lambda: server.bind((LOCAL, 0)))
    show("taken port", lambda: socket.socket().bind(address))
    show("port below a wildcard", lambda: socket.socket().bind(("0.0.0.0", address[1])))
    show("same port elsewhere", lambda: socket.socket().bind(("127.0.0.2", address[1])))
    show("connect before listen", lambda: socket.create_connection(address))
    show("accept before listen", server.accept)
    wildcard = socket.socket()
    wildcard.bind(("0.0.0.0", 0))
    show("wildcard name", lambda: wildcard.getsockname()[0])
    server.listen(2)
    callers = [socket.socket() for _ in range(5)]
    for caller in callers:
        caller.setblocking(False)
        show("begin to connect", lambda: caller.connect(("localhost", address[1])))
        show("backlog", lambda: events(caller))
    show("finish connecting", lambda: callers[0].connect(address))
    show("connect again", lambda: callers[0].connect(address))
    show("connect while connecting", lambda: callers[4].connect(address))
    accepted, peer = server.accept()
    show("names", lambda: (peer[0], peer == callers[0].getsockname(), accepted.getsockname() == address))
    server.close()
    show("reset at close", lambda: (events(callers[1]), callers[1].recv(1)))
    refused = socket.socket()
    refused.setblocking(False)
    refused.connect_ex(address)
    show("refusal", lambda: (events(refused), refused.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)))
    show("read unconnected", lambda: socket.socket().recv(1))
    show("write unconnected", lambda: socket.socket().send(b"x"))
    show("no peer", socket.socket().getpeername)


def streams() -> None:
    for kind, make in (("tcp", connected), ("unix", paired)):
        near, far = make()
        show(f"{kind} nothing yet", lambda: near.recv(1, socket.MSG_DONTWAIT))
        near.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("qq", 0, 10_000))
        show(f"{kind} timeout", lambda: near.recv(1))
        show(f"{kind} send", lambda: (far.sendmsg([b"ab", b"c"]), events(near)))
        show(f"{kind} peek", lambda: (near.recv(2, socket.MSG_PEEK), near.recv(9)))
        far.shutdown(socket.SHUT_WR)
        show(f"{kind} half closed", lambda: (events(near), near.recv(1), near.send(b"x"), far.recv(1)))
        show(f"{kind} write after shutdown", lambda: far.send(b"x"))
        near, far = make()
        near.setblocking(False)
        show(f"{kind} short write", lambda: 0 < near.send(bytes(30_000_000)) < 30_000_000)
        near, far = make()
        far.close()
        show(f"{kind} closed", lambda: (events(near), near.recv(1)))
        show(f"{kind} first write after close", lambda: near.send(b"x"))
        show(f"{kind} second write after close", lambda: (events(near), near.send(b"x")))
    near, far = connected()
    near.send(b"unread")
    events(far)
    far.close()
    show("reset events", lambda: events(near))
    for _ in range(2):
        show("read after reset", lambda: near.recv(1))
    show("write after reset", lambda: near.send(b"x"))
    server = socket.socket(socket.AF_UNIX)
    show("no such socket", lambda: server.connect("s"))
    server.bind("s")
    show("taken path", lambda: socket.socket(socket.AF_UNIX).bind("s"))
    show("deaf path", lambda: socket.socket(socket.AF_UNIX).connect("s"))
    server.listen()
    show("path", lambda: socket.socket(socket.AF_UNIX).connect("s"))


def datagrams() -> None:
    near, far = (socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) for _ in range(2))
    far.bind((LOCAL, 0))
    address = far.getsockname()
    show("no destination", lambda: near.send(b"x"))
    show("too large", lambda: near.sendto(bytes(65_508), address))
    show("cut datagram", lambda: (near.sendto(b"abc", address), events(far), far.recvfrom(2)[0]))
    show("rest is lost", lambda: far.recv(9))
    show("sender's name", lambda: near.getsockname()[0])
    for _ in range(2_000):
        near.sendto(b"x", address)
    held = 0
    while select.select([far], [], [], 0)[0]:
        held += len(far.recv(9))
    # The exact number depends on the kernel's version.
    show("buffer", lambda: 150 < held < 600)
    near.connect(address)
    far.close()
    show("connected name", lambda: (near.getsockname()[0], near.send(b"x"), events(near)))
    show("closed port", lambda: near.recv(1))


def processes() -> None:
    show("no child", os.wait)
    show("exec", lambda: subprocess.run(["sh", "-c", "cat; exit 3"], input=b"in", capture_output=True))
    show("exec nothing", lambda: subprocess.run(["/no/such/program"]))
    child = os.fork()
    if child == 0:
        signal.pause()
    show("still running", lambda: os.waitpid(child, os.WNOHANG))
    show("no record yet", lambda: os.waitid(os.P_PID, child, os.WEXITED | os.WNOHANG))
    os.kill(child, signal.SIGTERM)
    show("record", lambda: (os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT) or ())[2:])
    show("terminated", lambda: os.waitpid(child, 0)[1])
    caught: list[int] = []
    signal.signal(signal.SIGUSR1, lambda number, _: caught.append(number))
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1, signal.SIGALRM])
    os.kill(os.getpid(), signal.SIGUSR1)
    show("blocked", lambda: (caught, signal.sigpending()))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGUSR1])
    show("unblocked", lambda: caught)
    signal.setitimer(signal.ITIMER_REAL, 0.01)
    show("alarm", lambda: signal.sigwait([signal.SIGALRM]))
    event = threading.Event()
    show("futex timeout", lambda: event.wait(0.01))
    threading.Timer(0.01, event.set).start()
    show("futex wake", event.wait)


def mappings() -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    libc.syscall.restype = ctypes.c_long
    numbers = {"mmap": 9, "mprotect": 10, "munmap": 11, "msync": 26, "fallocate": 285}
    page, asynchronous, synchronous = 4096, 1, 4

    def call(name: str, *arguments: int) -> int:
        result: int = libc.syscall(numbers[name], *map(ctypes.c_long, arguments))
        if result == -1:
            raise OSError(ctypes.get_errno(), name)
        return result

    file = os.open("mapped", os.O_RDWR | os.O_CREAT)
    reader = os.open("mapped", os.O_RDONLY)
    os.ftruncate(file, 3 * page)
    show("blocks of a hole", lambda: os.fstat(file).st_blocks)
    view, read_only = (call("mmap", 0, 3 * page, mmap.PROT_READ, mmap.MAP_SHARED, it, 0) for it in (file, reader))
    show("mprotect of a reader", lambda: call("mprotect", read_only, page, mmap.PROT_WRITE))
    show("mprotect", lambda: call("mprotect", view, page, mmap.PROT_WRITE))
    ctypes.memmove(view, b"stored", 6)
    call("mprotect", view, page, mmap.PROT_READ)
    show("read of a store", lambda: os.pread(file, 6, 0))
    show("msync unaligned", lambda: call("msync", view + 1, 1, synchronous))
    show("msync both ways", lambda: call("msync", view, 1, synchronous | asynchronous))
    show("msync unknown flag", lambda: call("msync", view, 1, 8))
    show("msync of nothing", lambda: call("msync", view, 0, synchronous))
    call("munmap", view + page, page)
    show("msync over a gap", lambda: call("msync", view, 3 * page, synchronous))
    show("fallocate nothing", lambda: call("fallocate", file, 0, 0, 0))
    show("fallocate of a reader", lambda: call("fallocate", reader, 0, 0, 1))
    show("fallocate keeps the size", lambda: (call("fallocate", file, 1, 0, 9 * page), os.fstat(file).st_size))
    show("append once", lambda: (os.pwritev(file, [b"x"], 0, os.RWF_APPEND), os.fstat(file).st_size))


for family in (files, mappings, pipes, listeners, streams, datagrams, processes):
    family()
