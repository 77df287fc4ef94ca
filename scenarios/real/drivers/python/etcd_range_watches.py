"""Runs several watches with ranges and filters in one stream (etcd's manual, "etcd API": "Watch API")."""

import random
import time
from functools import partial
from typing import Any

from etcd_gateway import ALL_KEYS, encoded, revision_of, stream
from etcd_history import History, expect
from etcd_keys import draw_revision, draw_span, some
from etcd_model import covers
from etcd_watches import ASKS_FOR_PROGRESS, FIRST_REVISION, PROGRESS_NOT_AHEAD
from guarantees import Guarantee

SELECTED = Guarantee("a watch gets exactly the events of its range and filter")
PREVIOUS = Guarantee("an event has the previous pair, unless that is compacted")
CANCELED = Guarantee("a watch ends as compacted only if it needs a compacted revision")


def draw_watch(latest: int) -> dict[str, Any]:
    request = random.choice([draw_span(), dict(ALL_KEYS), {"key": encoded("watched/0")}])
    request |= some(0.5, prev_kv=True, start_revision=max(FIRST_REVISION, draw_revision(latest)))
    request |= some(0.3, filters=[random.choice(["NOPUT", "NODELETE"])])
    return request | {"progress_notify": ASKS_FOR_PROGRESS}


def check(history: History, member: str, request: Any, revisions: range, events: list[Any]) -> None:
    expected = [event for revision in revisions for event in history.events(revision) if covers(request, event["kv"])]
    expected = [event for event in expected if "NO" + event.get("type", "PUT") not in request.get("filters", [])]
    befores = [int(event["kv"]["mod_revision"]) - 1 for event in events]
    states = [history.state(before) for before in befores]
    got = [{name: value for name, value in event.items() if name != "prev_kv"} for event in events]
    expect(SELECTED if events else PROGRESS_NOT_AHEAD, got, expected, member=member, request=request)
    for event, before, state in zip(events, befores, states):
        if "prev_kv" in event or ("prev_kv" in request and not history.ledger.may_lack(before)):
            expect(PREVIOUS, event.get("prev_kv"), state.get(event["kv"]["key"]), member=member, before=before)


def follow(member: str, history: History) -> None:
    watches = {number: draw_watch(history.ledger.latest) for number in range(1, random.randint(2, 4))}
    requests: list[object] = [{"create_request": watch | {"watch_id": number}} for number, watch in watches.items()]
    # The end of one watch must not disturb the others.
    if len(watches) > 1 and random.random() < 0.3:
        requests.append({"cancel_request": {"watch_id": 1}})
    seconds = random.choice([0.3, 1, 5])
    end = time.monotonic() + seconds
    starts: dict[int, int] = {}
    for answer in stream(member, "watch", requests, seconds):
        number = int(answer.get("watch_id", 0))
        if number not in watches or time.monotonic() > end:
            return
        if "compact_revision" in answer:
            compacted = int(answer["compact_revision"])
            needed = starts[number] < compacted and history.ledger.may_lack(compacted - 1)
            CANCELED.check(needed, member=member, start=starts[number], compacted=compacted)
        elif "created" in answer:
            starts[number] = watches[number].get("start_revision", revision_of(answer) + 1)
        elif "canceled" not in answer:
            events = answer.get("events", [])
            last = int(events[-1]["kv"]["mod_revision"]) if events else revision_of(answer)
            history.later(partial(check, history, member, watches[number], range(starts[number], last + 1), events))
            starts[number] = max(starts[number], last + 1)
