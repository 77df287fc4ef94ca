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
    report(type="invoke", f="add-and-get", value=1)
    try:
        number = int(urlopen(f"http://{host}:8000/add", b"", timeout=3).read())
        report(type="ok" if number else "fail", value=number)
    except (OSError, HTTPException, ValueError) as error:
        # Unless the request never left, the server may have added, or may still add.
        is_refused = isinstance(getattr(error, "reason", None), ConnectionRefusedError)
        report(type="fail" if is_refused else "info")


def read(host: str) -> None:
    report(type="invoke", f="read")
    report(type="ok", value=int(urlopen(f"http://{host}:8000/read", timeout=10).read()))


operation, host = sys.argv[1:]
while operation == "add":
    add(host)
    time.sleep(random.uniform(0.05, 0.15))
read(host)
