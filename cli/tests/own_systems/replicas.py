"""A toy store. Each replica forwards a write to all others, and answers when `QUORUM` replicas have it.

Usage: `OTHER...`, or `--write HOST...` for one write. A replica that is named in `STUCK` takes no forwarded write,
until its process starts again.
"""

import os
import socket
import sys
from contextlib import suppress
from pathlib import Path
from threading import Thread

QUORUM = int(os.environ.get("QUORUM", "2"))
DATA = Path("value")


def send(host: str, line: str, seconds: float) -> bool:
    with suppress(OSError), socket.create_connection((host, 7), seconds) as connection:
        connection.sendall(f"{line}\n".encode())
        return connection.recv(2) == b"ok"
    return False


def serve(connection: socket.socket, is_stuck: bool) -> None:
    with suppress(OSError, ValueError), connection:
        kind, value = connection.makefile().readline().split()
        if is_stuck:
            return
        DATA.write_text(f"{value}\n")
        if kind == "forward" or 1 + sum(send(other, f"forward {value}", 0.2) for other in sys.argv[1:]) >= QUORUM:
            connection.sendall(b"ok")


if sys.argv[1] == "--write":
    sys.exit(0 if any(send(host, "write 1", 1) for host in sys.argv[2:]) else "no replica took the write")

is_stuck = not DATA.exists() and socket.gethostname() == os.environ.get("STUCK")
DATA.write_text("0\n")
listener = socket.create_server(("", 7))
while True:
    Thread(target=serve, args=[listener.accept()[0], is_stuck]).start()
