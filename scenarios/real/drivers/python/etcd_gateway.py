"""Speaks to one member of etcd through its JSON gateway (its manual, "Why gRPC gateway")."""

import json
import os
from base64 import b64encode
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import Any


def encoded(text: str) -> str:
    return b64encode(text.encode()).decode()


ALL_KEYS: dict[str, Any] = {"key": encoded("\0"), "range_end": encoded("\0")}
# The name and password of the administrator. It is empty if authentication is off.
ROOT = os.environ.get("ETCDCTL_USER", "")
TOKENS: dict[tuple[str, str], str] = {}


class ErrorAnswer(OSError):
    """The member has answered with an error. The request may still have taken effect."""

    def is_final(self) -> bool:
        """gRPC's codes for a bad argument, a missing object and a bad range mean that nothing has changed."""
        return self.args[0].get("code") in (3, 5, 11)


class UnknownPath(OSError):
    """The release lacks this request."""


def log_in(member: str, user: str) -> str:
    name, password = user.split(":")
    answer = next(stream(member, "auth/authenticate", [{"name": name, "password": password}], 0.5, ""))
    return str(answer["token"])


def stream(member: str, path: str, requests: list[object], timeout: float, user: str = ROOT) -> Iterator[Any]:
    """Yields the answers. Each failure raises an `OSError`, and so does the end of the stream."""
    headers = {}
    if user:
        headers["Authorization"] = TOKENS.get((member, user)) or log_in(member, user)
        TOKENS[member, user] = headers["Authorization"]
    try:
        with closing(HTTPConnection(member, 2379, timeout)) as connection:
            connection.request("POST", f"/v3/{path}", "".join(map(json.dumps, requests)), headers)
            for line in connection.getresponse():
                if line == b"Not Found\n":
                    raise UnknownPath(path)
                answer = json.loads(line)
                if "error" in answer or "code" in answer:
                    # A member forgets its tokens in a restart.
                    if b"invalid auth token" in line:
                        TOKENS.pop((member, user), None)
                    raise ErrorAnswer(answer)
                yield answer.get("result", answer)
    except (HTTPException, json.JSONDecodeError) as error:
        raise ConnectionError("the answer is cut off") from error
    raise OSError("the stream has ended")


def ask(member: str, path: str, timeout: float = 0.3, **request: object) -> Any:
    return next(stream(member, path, [request], timeout))


def refusal(member: str, path: str, reason: str, user: str = ROOT, **request: object) -> bool:
    """Says whether the member refuses the request for this reason. Any other failure raises an `OSError`."""
    try:
        next(stream(member, path, [request], 0.3, user))
    except ErrorAnswer as error:
        if reason not in str(error):
            raise
        return True
    return False


def revision_of(answer: Any) -> int:
    return int(answer["header"]["revision"])
