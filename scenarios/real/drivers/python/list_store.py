"""Answers Seedbed's transactions on lists from a database (`docs/reference/history-formats.md`, "Transactions")."""

import itertools
import json
import sys
from collections.abc import Callable
from typing import Any

# A name, a key and a value.
Action = list[Any]


class Aborted(OSError):
    """The database has refused the transaction for good. The session can go on."""


class ListSession:
    """A client's way to a database. Each failure raises an `OSError`."""

    def begin(self, is_read_only: bool) -> None:
        raise NotImplementedError

    def read(self, key: int) -> list[int]:
        raise NotImplementedError

    def append(self, key: int, element: int) -> None:
        raise NotImplementedError

    def commit(self) -> None:
        raise NotImplementedError


def perform(session: ListSession, action: Action) -> Action:
    name, key, element = action
    if name == "r":
        return [name, key, session.read(key)]
    session.append(key, element)
    return action


def serve(connect: Callable[[str], ListSession], addresses: list[str]) -> None:
    """Moves to the next address whenever a session fails."""
    turns = itertools.cycle(addresses)
    session = None
    for line in sys.stdin:
        actions = json.loads(line)["value"]
        outcome_of_error = "fail"
        try:
            session = session or connect(next(turns))
            session.begin(all(name == "r" for name, _, _ in actions))
            results = [perform(session, action) for action in actions]
            outcome_of_error = "info"
            session.commit()
            answer = {"type": "ok", "value": results}
        except Aborted as error:
            answer = {"type": "fail", "error": str(error)}
        except OSError as error:
            answer = {"type": outcome_of_error, "error": repr(error)}
            session = None
        print(json.dumps(answer), flush=True)
