"""Contends for a lock and for an election (etcd's manual, "API reference: concurrency"). The oldest key owns each."""

import random
import time
from typing import Any

from etcd_gateway import ask, encoded, revision_of
from etcd_history import History, state_of
from etcd_leases import TOLERANCE_SECONDS, TTL_SECONDS
from etcd_model import Model
from guarantees import Guarantee

EXCLUSIVE = Guarantee("a lock or an election has one owner, until its lease ends")
EARNED = {name: Guarantee(f"the winner of the {name} has owned it") for name in ("lock", "election")}
PROCLAIMED = Guarantee("an election shows the last proclamation of its leader")

NAME = random.choice(list(EARNED))
QUEUE: dict[str, Any] = {"key": encoded(NAME + "/"), "range_end": encoded(NAME + "0")}


def owner(state: Any) -> Any:
    queue = [(int(pair["create_revision"]), pair["key"]) for pair in Model.select(QUEUE, state)]
    return min(queue)[1] if queue else None


def contend(member: str, history: History) -> None:
    first = history.ledger.latest
    granted = time.monotonic()
    lease = ask(member, "lease/grant", TTL=TTL_SECONDS)["ID"]
    value = encoded(lease)
    if NAME == "lock":
        key = ask(member, "lock/lock", 4, name=encoded(NAME), lease=lease)["key"]
    else:
        leader = ask(member, "election/campaign", 4, name=encoded(NAME), lease=lease)["leader"]
        key = leader["key"]
    answer = ask(member, "kv/range", **QUEUE)
    state = state_of(answer)
    expired = key not in state and time.monotonic() - granted > TTL_SECONDS - TOLERANCE_SECONDS
    EXCLUSIVE.check(owner(state) == key or expired, member=member, key=key, queue=state)

    def check_history() -> None:
        revisions = range(revision_of(answer), first, -1)
        owned = owner(state) == key or any(owner(history.state(revision)) == key for revision in revisions)
        EARNED[NAME].check(owned, member=member, lease=lease, first=first, last=revision_of(answer))

    history.later(check_history)
    if NAME == "election":
        ask(member, "election/proclaim", leader=leader, value=value)
        shown = ask(member, "election/leader", name=encoded(NAME))["kv"]
        if "kvs" in ask(member, "kv/range", key=key):
            PROCLAIMED.check((shown["key"], shown.get("value")) == (key, value), member=member, shown=shown, key=key)
    time.sleep(random.expovariate(10))
    # Some owners vanish, and leave the release to their lease.
    if random.random() < 0.1:
        return
    if NAME == "lock":
        ask(member, "lock/unlock", key=key)
    else:
        ask(member, "election/resign", leader=leader)
