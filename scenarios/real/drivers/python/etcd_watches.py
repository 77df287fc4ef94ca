"""Writes, compacts and watches. The guarantees are those of etcd's manual, "etcd API guarantees"."""

import math
import os
import random
import time
from itertools import groupby
from typing import Any

from etcd_gateway import ALL_KEYS, ask, encoded, revision_of, stream
from guarantees import Guarantee

GROWING = Guarantee("each write gets a higher revision")
AGREED = Guarantee("a revision has the same events in all watches")
NOT_EARLY = Guarantee("a watch gets no event from before its start")
ORDERED = Guarantee("a watch never goes back")
RELIABLE = Guarantee("a watch skips no revision")
RELIABLE_AT_COMPACTION = Guarantee("a watch gets the revision of a compaction")
PROGRESS_NOT_AHEAD = Guarantee("progress follows its events")
PROGRESS_NOT_EARLY = Guarantee("a watch gets no progress from before its start")
PROGRESS_NOT_BEHIND = Guarantee("progress never goes back")

# An empty store has the revision 1.
FIRST_REVISION = 2
# Compaction rests this long after an outage. It would remove the events that the recovered member may have lost.
REST_SECONDS = 4

# Each run leaves some features out. Otherwise a bug of one would end all runs, and hide the others.
COMPACTS = random.random() < 0.5
ASKS_FOR_PROGRESS = random.random() < 0.3
WATCHES_THE_FUTURE = random.random() < 0.5
COMPACTS_ITSELF = os.environ.get("ETCD_AUTO_COMPACTION_RETENTION", "0") != "0"


class Ledger:
    """What all threads have learnt about revisions."""

    def __init__(self) -> None:
        self.latest = FIRST_REVISION - 1
        self.last_outage = -math.inf
        self.compactions: set[int] = set()
        self.compacted = 0
        self.events: dict[int, list[Any]] = {}

    def compact(self, member: str, revision: int, physical: bool = False) -> None:
        self.compactions.add(revision)
        ask(member, "kv/compaction", revision=revision, physical=physical)
        self.compacted = max(self.compacted, revision)

    def may_lack(self, revision: int) -> bool:
        return COMPACTS_ITSELF or revision < max(self.compactions, default=0)


def write(member: str, ledger: Ledger) -> None:
    key = encoded(f"watched/{random.randrange(2)}")
    before = ledger.latest
    if random.random() < 0.5:
        answer = ask(member, "kv/put", key=key, value=encoded(str(time.monotonic_ns())))
    else:
        answer = ask(member, "kv/deleterange", key=key)
        if "deleted" not in answer:
            return
    revision = revision_of(answer)
    GROWING.check(revision > before, member=member, revision=revision, before=before)
    ledger.latest = max(ledger.latest, revision)
    if COMPACTS and time.monotonic() > ledger.last_outage + REST_SECONDS and random.random() < 0.5:
        ledger.compact(member, revision)


class Watch:
    """A watch of all keys. Each revision changes some key, so it must see consecutive revisions."""

    def __init__(self, member: str, ledger: Ledger) -> None:
        self.member = member
        self.ledger = ledger
        oldest = max(ledger.compactions, default=0)
        starts = [oldest, ledger.latest - random.randrange(10), ledger.latest + 1]
        if WATCHES_THE_FUTURE:
            starts.append(ledger.latest + random.randrange(50))
        self.start = max(FIRST_REVISION, random.choice(starts))
        self.expected = self.start
        self.canceled = False

    def follow(self, seconds: float) -> None:
        creation = ALL_KEYS | {"start_revision": self.start, "progress_notify": ASKS_FOR_PROGRESS}
        requests: list[object] = [{"create_request": creation}]
        if ASKS_FOR_PROGRESS:
            requests.append({"progress_request": {}})
        end = time.monotonic() + seconds
        is_created = False
        for answer in stream(self.member, "watch", requests, seconds):
            if "canceled" in answer:
                self.canceled = True
                return
            if "events" in answer:
                self.check_events(answer["events"])
            elif "created" in answer:
                is_created = True
            # Progress may overtake "created". etcd's own client ignores it then (`client/v3/watch.go`).
            elif is_created:
                self.check_progress(revision_of(answer))
            if time.monotonic() > end:
                return

    def check_events(self, events: list[Any]) -> None:
        # No revision is split between two answers.
        for revision, group in groupby(events, lambda event: int(event["kv"]["mod_revision"])):
            self.check(NOT_EARLY, revision >= self.start, revision)
            self.check(ORDERED, revision >= self.expected, revision)
            reliable = RELIABLE_AT_COMPACTION if self.expected in self.ledger.compactions else RELIABLE
            self.check(reliable, revision <= self.expected, revision)
            here = list(group)
            elsewhere = self.ledger.events.setdefault(revision, here)
            AGREED.check(here == elsewhere, member=self.member, here=here, elsewhere=elsewhere)
            self.expected = revision + 1
            self.ledger.latest = max(self.ledger.latest, revision)

    def check_progress(self, revision: int) -> None:
        """A client resumes after this revision. So a wrong one loses or repeats events."""
        self.check(PROGRESS_NOT_AHEAD, revision < self.expected, revision)
        self.check(PROGRESS_NOT_EARLY, revision + 1 >= self.start, revision)
        # Before the first event, this would only repeat the check above.
        if self.expected > self.start:
            self.check(PROGRESS_NOT_BEHIND, revision + 1 >= self.expected, revision)

    def check(self, guarantee: Guarantee, holds: bool, revision: int) -> None:
        guarantee.check(holds, member=self.member, start=self.start, expected=self.expected, got=revision)
