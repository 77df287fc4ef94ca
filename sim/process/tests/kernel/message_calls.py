"""Datagrams, and what only Unix sockets do."""

import ctypes
import os
import select
import socket
import stat
import struct
from socket import AF_UNIX, MSG_DONTWAIT, SOCK_DGRAM, SOCK_SEQPACKET, SOL_SOCKET

from show import Memory, events, new, pack, raw, run, show, show_filled, show_raw, spawn, status, unpack, vectors
from show import zeros

LOCAL = "127.0.0.1"


def datagrams() -> None:
    near = socket.socket(type=SOCK_DGRAM)
    far = socket.socket(type=SOCK_DGRAM)
    far.bind((LOCAL, 0))
    address = far.getsockname()
    show("no destination", lambda: near.send(b"x"))
    show("too large", lambda: near.sendto(bytes(65_508), address))
    show("cut datagram", lambda: (near.sendto(b"abc", address), events(far, select.POLLIN), far.recvmsg(2)[:3]))
    show("rest is lost", lambda: far.recv(9, MSG_DONTWAIT))
    show("sender's name", lambda: near.getsockname()[0])
    show("empty datagram", lambda: (near.sendto(b"", address), far.recvfrom(9)[1][1] == near.getsockname()[1]))
    near.sendto(b"abcde", address)
    show_filled("recvfrom tells the full length", "2s", far.fileno(), ..., 2, socket.MSG_TRUNC)
    far.setsockopt(SOL_SOCKET, socket.SO_RCVBUF, 100_000)
    for _ in range(1_000):
        near.sendto(b"x", address)
    held = 0
    while select.select([far], [], [], 0.05)[0]:
        held += len(far.recv(9))
    # The exact number depends on the kernel's version.
    show("buffer", lambda: 100 < held < 600)
    near.connect(address)
    # A socket that is connected elsewhere refuses, and no other program can take its port.
    far.connect(address)
    show("connected name", lambda: (near.getsockname()[0], near.send(b"x"), events(near, select.POLLERR)))
    show("refused datagram", lambda: near.recv(1, MSG_DONTWAIT))


def headers(parts: list[Memory]) -> Memory:
    """An array of `mmsghdr`, with one `iovec` each."""
    return pack("16xPN32x" * len(parts), *(field for part in parts for field in (ctypes.addressof(part), 1)))


def batches() -> None:
    near, far = socket.socketpair(type=SOCK_DGRAM)
    sent = [pack("3s", b"one"), pack("5s", b"three")]
    sent_parts = [vectors(part) for part in sent]
    outgoing = headers(sent_parts)
    show("sendmmsg", lambda: (raw("sendmmsg", near.fileno(), outgoing, 2), unpack("56xI4x" * 2, outgoing)))
    received = [zeros(4) for _ in range(3)]
    received_parts = [vectors(part) for part in received]
    incoming = headers(received_parts)
    wait_for_one = 0x10000
    show_raw("recvmmsg", far.fileno(), incoming, 3, wait_for_one)
    show("batch", lambda: (unpack("48xi4xI4x" * 3, incoming), [part.raw for part in received]))
    show_raw("recvmmsg of nothing", far.fileno(), incoming, 3, MSG_DONTWAIT)


def named() -> None:
    server = socket.socket(AF_UNIX)
    show("no such socket", lambda: server.connect("s"))
    server.bind("s")
    show("socket's file", lambda: (server.getsockname(), stat.filemode(os.stat("s").st_mode)))
    show_raw("open a socket", "s")
    show("taken path", lambda: socket.socket(AF_UNIX).bind("s"))
    show("deaf path", lambda: socket.socket(AF_UNIX).connect("s"))
    server.listen()
    show("wrong type", lambda: socket.socket(AF_UNIX, SOCK_DGRAM).connect("s"))
    os.rename("s", "t")
    os.symlink("t", "l")
    caller = socket.socket(AF_UNIX)
    caller.connect("l")
    show("through a link", lambda: (caller.getpeername(), server.accept()[1]))
    credentials = struct.unpack("3i", caller.getsockopt(SOL_SOCKET, socket.SO_PEERCRED, 12))
    show("credentials", lambda: credentials == (os.getpid(), os.getuid(), os.getgid()))
    os.chmod("t", 0o500)
    show("forbidden path", lambda: socket.socket(AF_UNIX).connect("t"))
    hidden = socket.socket(AF_UNIX)
    # The kernel chooses an abstract name.
    hidden.bind("")
    hidden.listen()
    show("abstract name", lambda: (len(hidden.getsockname()), socket.socket(AF_UNIX).connect_ex(hidden.getsockname())))


def records() -> None:
    near = socket.socket(AF_UNIX, SOCK_DGRAM)
    far = socket.socket(AF_UNIX, SOCK_DGRAM)
    far.bind("far")
    show("from nobody", lambda: (near.sendto(b"a", "far"), far.recvfrom(9)))
    near.bind("near")
    show("from a path", lambda: (near.sendto(b"b", "far"), far.recvfrom(9)))
    far.close()
    show("to a closed path", lambda: near.sendto(b"c", "far"))
    for kind in (SOCK_DGRAM, SOCK_SEQPACKET):
        near, far = socket.socketpair(type=kind)
        for message in (b"one", b"", b"three"):
            near.send(message)
        show(f"{kind.name} boundaries", lambda: [far.recvmsg(4)[:3] for _ in range(3)])
        near.close()
        show(f"{kind.name} events after close", lambda: events(far))
        show(f"{kind.name} read after close", lambda: far.recv(1, MSG_DONTWAIT))
        show(f"{kind.name} write after close", lambda: far.send(b"x"))
    server = socket.socket(AF_UNIX, SOCK_SEQPACKET)
    server.bind("packets")
    server.listen()
    caller = socket.socket(AF_UNIX, SOCK_SEQPACKET)
    caller.connect("packets")
    show("accepted packets", lambda: (caller.send(b"a"), caller.send(b"b"), server.accept()[0].recv(9)))


def rights() -> None:
    near, far = socket.socketpair()

    def sender() -> None:
        file = new("a", b"abc")
        os.read(file, 1)
        socket.send_fds(far, [b"1"], [file])
        far.send(b"2")

    status(spawn(sender))
    data, files, flags, _ = socket.recv_fds(near, 9, 4)
    show("passed descriptor", lambda: (data, files, flags, os.read(files[0], 9), near.recv(9, MSG_DONTWAIT)))
    socket.send_fds(far, [b"3"], files)
    copy = struct.unpack("i", near.recvmsg(9, 99, socket.MSG_CMSG_CLOEXEC)[1][0][2])[0]
    show("inheritance", lambda: (os.get_inheritable(files[0]), os.get_inheritable(copy)))
    reader, writer = os.pipe()
    socket.send_fds(far, [b"4"], [writer])
    os.close(writer)
    show("open in flight", lambda: events(reader))
    show("no room for rights", lambda: (near.recvmsg(9)[:3], events(reader, select.POLLHUP)))
    show("pass a closed descriptor", lambda: socket.send_fds(far, [b"5"], [99]))


run(datagrams, batches, named, records, rights)
