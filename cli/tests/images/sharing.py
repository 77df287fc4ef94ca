"""Two machines lock, map and talk through one volume. The holder crashes after three seconds."""

import fcntl
import mmap
import os
import socket
import sys
import time

file = open("/volume/file", "r+b")
memory = mmap.mmap(file.fileno(), 1)
channel = socket.socket(socket.AF_UNIX)

if sys.argv[1] == "holder" and not os.path.exists("/volume/socket"):
    fcntl.lockf(file, fcntl.LOCK_EX)
    channel.bind("/volume/socket")
    channel.listen()
    memory[0] = ord("h")
    peer, _ = channel.accept()
    peer.send(peer.recv(1).upper())
    time.sleep(2)
    memory[0] = ord("!")
    time.sleep(100)
elif sys.argv[1] == "waiter":
    channel.connect("/volume/socket")
    channel.send(b"a")
    assert channel.recv(1) == b"A"
    assert memory[0] == ord("h")
    # The other mapping must outlast this one.
    memory.close()
    began = time.time()
    fcntl.lockf(file, fcntl.LOCK_EX)
    assert 2.5 < time.time() - began < 3.5, "the crash frees the lock, and not the restart a second later"
    assert file.read(1) == b"!"
    assert channel.recv(1) == b""
