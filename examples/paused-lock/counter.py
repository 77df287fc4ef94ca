"""A counter in Redis. A lock that expires guards its read and its write."""

import os
import socket
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

IS_FIXED = os.environ.get("FIXED") == "yes"

LEASE_MILLISECONDS = 300
# It stands for the real work between the read and the write.
WORK_SECONDS = 0.05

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


def add() -> bool:
    """Adds 1, and returns whether it did."""
    token = uuid.uuid4().hex
    if not redis("SET", "lock", token, "NX", "PX", LEASE_MILLISECONDS):
        return False
    write = ("SET", "counter", read() + 1)
    time.sleep(WORK_SECONDS)
    # The process may have been paused for longer than its lease. Only Redis can tell.
    answer = redis("EVAL", AS_HOLDER, 0, token, *write) if IS_FIXED else redis(*write)
    redis("EVAL", AS_HOLDER, 0, token, "DEL", "lock")
    return answer == "OK"


class Handler(BaseHTTPRequestHandler):
    def answer(self) -> None:
        try:
            result = int(add()) if self.path == "/add" else read()
        except OSError as error:
            self.send_error(503, explain=str(error))
            return
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"%d" % result)

    do_GET = do_POST = answer


ThreadingHTTPServer(("0.0.0.0", 8000), Handler).serve_forever()
