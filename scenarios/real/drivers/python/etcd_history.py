"""Rebuilds each revision of the store from watch events (etcd's manual, "Data model"). Answers must fit that."""

from collections import deque
from collections.abc import Callable
from typing import Any

from etcd_gateway import ALL_KEYS, ask, revision_of
from etcd_watches import FIRST_REVISION, Ledger, Watch
from guarantees import Guarantee

# The pairs by their keys, both in the gateway's form.
State = dict[str, Any]


class Unknown(Exception):
    """No watch has reported this revision yet. After a compaction, none may ever do so."""


def expect(guarantee: Guarantee, got: object, expected: object, **details: object) -> None:
    """Reports the details only for a failure, because they are long."""
    if got == expected:
        guarantee.check(True)
    else:
        guarantee.check(False, got=got, expected=expected, **details)


def state_of(answer: Any) -> State:
    return {pair["key"]: pair for pair in answer.get("kvs", [])}


class History:
    def __init__(self, ledger: Ledger) -> None:
        self.ledger = ledger
        self.states: dict[int, State] = {FIRST_REVISION - 1: {}}
        self.next = FIRST_REVISION
        self.waiting: deque[Callable[[], None]] = deque()
        # Each of these checks every revision.
        self.rules: set[Callable[[History, int], None]] = set()

    def events(self, revision: int) -> list[Any]:
        if revision not in self.ledger.events:
            raise Unknown
        return self.ledger.events[revision]

    def state(self, revision: int) -> State:
        if revision not in self.states:
            raise Unknown
        return self.states[revision]

    def later(self, check: Callable[[], None]) -> None:
        """Repeats the check until it no longer raises `Unknown`."""
        self.waiting.append(check)

    def record(self, member: str) -> None:
        """Resumes where the last watch broke off ("etcd API guarantees": resumable)."""
        watch = Watch(member, self.ledger)
        watch.start = watch.expected = self.next
        try:
            watch.follow(1)
        finally:
            self.apply_events()
        if watch.canceled:
            answer = ask(member, "kv/range", 1, **ALL_KEYS)
            self.states.setdefault(revision_of(answer), state_of(answer))
            self.next = revision_of(answer) + 1

    def apply_events(self) -> None:
        while self.next in self.ledger.events:
            state = dict(self.states[self.next - 1])
            for event in self.events(self.next):
                state[event["kv"]["key"]] = event["kv"]
                if event.get("type") == "DELETE":
                    del state[event["kv"]["key"]]
            self.states[self.next] = state
            for rule in list(self.rules):
                rule(self, self.next)
            self.next += 1

    def judge(self) -> None:
        for _ in range(len(self.waiting)):
            check = self.waiting.popleft()
            try:
                check()
            except Unknown:
                self.later(check)
