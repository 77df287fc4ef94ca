"""Prints its operations as a history, which Seedbed judges. `add HOST` adds for ever, and `read HOST` reads once."""

import json
import random
import sys
import time
from http.client import HTTPException
from urllib.request import urlopen


def report(**event: object) -> None:
    print(json.dumps(event))


def add(host: str) -> None:
    report(type="invoke", f="add", value=1)
    try:
        has_added = int(urlopen(f"http://{host}:8000/add", b"", timeout=1).read())
        report(type="ok" if has_added else "fail")
    except (OSError, HTTPException, ValueError):
        # The server may have added, or may still add.
        report(type="info")


def read(host: str) -> None:
    report(type="invoke", f="read")
    report(type="ok", value=int(urlopen(f"http://{host}:8000/read", timeout=10).read()))


operation, host = sys.argv[1:]
while operation == "add":
    add(host)
    time.sleep(random.uniform(0.05, 0.25))
read(host)
