"""The requests of the test's commands."""

import json
from typing import Any
from urllib.request import urlopen


def call(host: str, path: str, request: object = None, timeout: float = 10) -> Any:
    body = None if request is None else json.dumps(request).encode()
    with urlopen(f"http://{host}:8000{path}", body, timeout) as response:
        return json.load(response)
