"""A counter in Redis that hands out invoice numbers. A lock that expires guards its read and its write."""

import os
import socket
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

IS_FIXED = os.environ.get("FIXED") == "yes"

LEASE_MILLISECONDS = 300
# It stands for the rendering of the invoice, between the read and the write.
WORK_SECONDS = 0.2

# Redis runs a script atomically. This one runs a command only for the holder of the lock.
AS_HOLDER = "if redis.call('GET', 'lock') == ARGV[1] then return redis.call(unpack(ARGV, 2)) end"


def redis(*words: object) -> str:
    """Sends one command on a new connection. A missing value is the empty string."""
    request = f"*{len(words)}\r\n" + "".join(f"${len(str(word))}\r\n{word}\r\n" for word in words)
    with socket.create_connection(("redis", 6379), timeout=1) as connection, connection.makefile() as reply:
        connection.sendall(request.encode())
        line = reply.readline().strip()
        if line == "$-1":
            return ""
        # A value follows its length.
        value = reply.readline().strip() if line.startswith("$") else line[1:]
        if not value or line.startswith("-"):
            raise OSError(f"Redis answers {line!r}")
        return value


def read() -> int:
    return int(redis("GET", "counter") or 0)


def add() -> int:
    """Returns the next number, or 0 if another server has the lock."""
    token = uuid.uuid4().hex
    if not redis("SET", "lock", token, "NX", "PX", LEASE_MILLISECONDS):
        return 0
    number = read() + 1
    time.sleep(WORK_SECONDS)
    write = ("SET", "counter", number)
    # The process may have been paused for longer than its lease. Only Redis can tell.
    answer = redis("EVAL", AS_HOLDER, 0, token, *write) if IS_FIXED else redis(*write)
    redis("EVAL", AS_HOLDER, 0, token, "DEL", "lock")
    return number if answer == "OK" else 0


class Handler(BaseHTTPRequestHandler):
    def answer(self) -> None:
        try:
            result = add() if self.path == "/add" else read()
        except OSError as error:
            self.send_error(503, explain=str(error))
            return
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"%d" % result)

    do_GET = do_POST = answer


ThreadingHTTPServer(("0.0.0.0", 8000), Handler).serve_forever()
