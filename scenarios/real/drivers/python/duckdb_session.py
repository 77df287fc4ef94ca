"""A connection to `shelf-duckdb`. It tells the errors that the manual allows from the others."""

import json
import os
import random
import re
import socket
import time
from typing import Any

from guarantees import Guarantee

# These errors leave no effect. They are conflicts ("Concurrency"), constraints, and features that a release lacks.
REFUSAL = re.compile(
    "[Cc]onflict|[Cc]onstraint|has been altered|another transaction has|transaction is aborted|Cannot CHECKPOINT"
    "|outstanding updates|not supported|for index key|(Catalog|Binder|Parser|Dependency|Not implemented) Error"
)
# After these errors, a commit may or may not have taken effect.
MISHAP = re.compile("No space left|Input/output error|Out of Memory|could not allocate|failed to (pin|alloc)|Interrupt")
DEFECT = re.compile("INTERNAL|FATAL|invalidated")
PATIENCE_SECONDS = 20
TICK_SECONDS = 0.02

ANSWERS = Guarantee("the database answers")


class Failed(Exception):
    def __init__(self, message: str, refused: bool = False) -> None:
        super().__init__(message)
        self.refused = refused


def demand(guarantee: Guarantee, holds: bool, **details: object) -> None:
    """Ends the test at a violation, because the model is then of no use."""
    guarantee.check(holds, **({} if holds else details))
    if not holds:
        print(f"violated: {guarantee.name}: {details}", flush=True)
        os._exit(0)


def pause() -> None:
    """Sleeps until the next tick. All sessions wake together, so their statements overlap."""
    time.sleep(TICK_SECONDS - time.monotonic() % TICK_SECONDS + random.choice([0, 0.0003, 0.003]) * random.random())


class Session:
    def __init__(self) -> None:
        self.link: socket.socket | None = None
        self.prepared: set[str] = set()

    def exchange(self, request: str) -> bytes:
        self.link = self.link or socket.create_connection(("db", 7000), 0.1)
        self.link.sendall(request.encode() + b"\n")
        deadline = time.monotonic() + PATIENCE_SECONDS
        answer = b""
        while not answer.endswith(b"\n"):
            try:
                answer += self.link.recv(65536) or b"closed\n"
            except socket.timeout:
                demand(ANSWERS, time.monotonic() < deadline, request=request[:300])
                # A power loss closes no connection. An empty line reveals that the server has restarted.
                self.link.sendall(b"\n")
        return answer

    def run(self, statement: str, interrupt_after: float = 0) -> list[list[Any]]:
        try:
            rows, error = json.loads(self.exchange(json.dumps([statement, interrupt_after])))
        except (OSError, ValueError) as cause:
            self.close()
            raise Failed(repr(cause)) from cause
        if not error:
            return list(rows)
        mishap = bool(MISHAP.search(error)) and "INTERNAL" not in error
        refused = bool(REFUSAL.search(error)) and not mishap and not DEFECT.search(error)
        idle = statement == "ROLLBACK" and "no transaction is active" in error
        if not (mishap or refused or idle):
            # Each kind of error becomes a finding of its own.
            gist = re.split("[^A-Za-z_ :]", re.split('[Ee]rror: "?', error[:500])[-1])[0].strip()
            demand(Guarantee(f"no error says: {gist}"), False, error=error[:3000], statement=statement[:300])
        raise Failed(error, refused)

    def attempt(self, statement: str) -> bool:
        """Returns false if the database refuses the statement."""
        try:
            self.run(statement)
            return True
        except Failed as failure:
            if not failure.refused:
                raise
            return False

    def roll_back(self) -> None:
        """Ends the transaction that a failure may have left open."""
        try:
            if self.link:
                self.run("ROLLBACK")
        except Failed as failure:
            if "no transaction is active" not in str(failure):
                self.close()

    def close(self) -> None:
        if self.link:
            self.link.close()
        self.link = None
        self.prepared.clear()
