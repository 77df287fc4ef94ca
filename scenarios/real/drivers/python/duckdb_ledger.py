"""The model of data that only one session changes. A commit is atomic and durable ("Transaction Management")."""

import random
from collections.abc import Callable
from typing import Generic, TypeVar

from duckdb_session import Failed, Session, demand, pause
from guarantees import Guarantee, Situation

State = TypeVar("State")
RESOLVED = Situation("a commit with an unknown outcome is resolved")


class Ledger(Generic[State]):
    def __init__(self, guarantee: Guarantee, state: State, summarise: Callable[[State], object]) -> None:
        self.guarantee = guarantee
        self.summarise = summarise
        self.state = state
        self.doubtful: State | None = None
        # A snapshot that begins now must show one of the summaries from `floor` on.
        self.summaries = [summarise(state)]
        self.floor = 0

    def settle(self, state: State) -> None:
        self.summaries.append(self.summarise(state))
        self.floor = len(self.summaries) - 1
        self.state = state
        self.doubtful = None

    def commit(self, session: Session, statement: str, state: State) -> None:
        self.summaries.append(self.summarise(state))
        self.doubtful = state
        try:
            session.run(statement)
        except Failed as failure:
            if failure.refused:
                self.settle(self.state)
            raise
        self.settle(state)

    def finish(self, session: Session, state: State) -> None:
        """Ends an open transaction in one of three ways."""
        pause()
        if random.random() < 0.8:
            self.commit(session, "COMMIT", state)
        elif random.random() < 0.8:
            session.run("ROLLBACK")
        else:
            session.close()

    def verify(self, session: Session, observe: Callable[[Session], object]) -> None:
        if self.doubtful is not None:
            # The doubtful commit may be visible and not yet synced. A later commit makes its outcome durable.
            session.run("INSERT INTO fences VALUES (1)")
        seen = observe(session)
        allowed = self.summaries[self.floor:]
        demand(self.guarantee, seen in allowed, seen=seen, allowed=allowed)
        if self.doubtful is not None:
            RESOLVED.check(True)
            self.settle(self.doubtful if seen == allowed[-1] else self.state)
