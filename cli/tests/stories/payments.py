"""A bank that is slow at one order, and a shop that then sends it again. The argument names the part."""

import os
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.request import urlopen

CHARGES = Path("charges")
MARKUP = "</script><img src=x onerror=console.log(1)>"


class Bank(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        order = self.rfile.read(int(self.headers["Content-Length"]))
        with CHARGES.open("ab", buffering=0) as file:
            file.write(order + b"\n")
            os.fsync(file)
        if order == b"order-1" and CHARGES.read_bytes().count(order) == 1:
            time.sleep(0.4)
        self.send_response(200, MARKUP)
        self.end_headers()

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(CHARGES.read_bytes())


def call(order: str | None = None) -> str:
    while True:
        try:
            return str(urlopen("http://bank:80/charges", order.encode() if order else None, 0.3).read(), "utf-8")
        except TimeoutError:
            print(f"no answer for {order} {MARKUP}")


if sys.argv[1] == "bank":
    HTTPServer(("0.0.0.0", 80), Bank).serve_forever()
# Enough orders follow to push the retry out of the last steps, and out of the last lines.
for number in range(110):
    call(f"order-{number}")
    print("paid")
for _ in range(4):
    urlopen("http://bank:80/order-1").read()
charged = call().split()
twice = [order for order in charged if charged.count(order) > 1]
assert not twice, f"charged twice: {twice[0]}"
