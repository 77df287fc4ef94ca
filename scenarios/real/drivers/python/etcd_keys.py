"""Sends random reads, writes and transactions. They are strictly serializable ("etcd API guarantees": "KV APIs")."""

import os
import random
from itertools import count
from typing import Any

from etcd_gateway import ALL_KEYS, ErrorAnswer, ask, encoded, revision_of
from etcd_history import History, expect
from etcd_model import FIELDS, RELATIONS, Model, bare
from etcd_owners import GRANTED
from guarantees import Guarantee

MODELLED = {kind: Guarantee(f"a {kind} answers as the model does") for kind in ("range", "put", "delete_range", "txn")}
ATOMIC = Guarantee("a request causes exactly its events, in one revision")
FRESH = Guarantee("a linearizable request sees each earlier revision")
ONCE = Guarantee("a write takes effect at most once, and never after a refusal")
SINGLE = Guarantee("a revision changes each key at most once")
COMPACTED = Guarantee("a read fails as compacted exactly below the last compaction")

OLD_READS = os.environ["OLD_READS_IN_TRANSACTIONS"] == "true"
# Long values span several pages of the backend.
PADDING = random.choice([1, 1, 300, 6000])
KEYS = [f"model/{name}" for name in ["a", "a/", "b", "b\0", "c", "d", "e", "f", "g", "h"][:random.choice([3, 10])]]
# Only this key gets `ignore_value`, which repeats a value.
REPEATING = encoded(KEYS[0])
NUMBERS = count()
WRITTEN: dict[str, list[int]] = {}


def some(share: float, **fields: object) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if random.random() < share}


def draw_span() -> dict[str, Any]:
    low, high = sorted(random.sample([*KEYS, "model0"], 2))
    return {"key": encoded(low)} | some(0.5, range_end=encoded(high))


def draw_revision(latest: int) -> int:
    return max(1, latest - random.randrange(random.choice([3, 30, 300])))


def draw_range(latest: int) -> dict[str, Any]:
    request = random.choice([draw_span(), draw_span(), dict(ALL_KEYS)])
    request |= some(0.25, limit=random.randint(1, 4))
    request |= some(0.25 if OLD_READS else 0, revision=draw_revision(latest))
    request |= some(0.1, keys_only=True, count_only=True)
    for name in ("min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision"):
        request |= some(0.06, **{name: draw_revision(latest)})
    if random.random() < 0.3:
        request["sort_target"] = random.choice(["KEY", "VALUE", "VERSION", "CREATE", "MOD"])
        request["sort_order"] = random.choice(["ASCEND", "DESCEND"])
    return request


def draw_put(latest: int) -> dict[str, Any]:
    request = {"key": encoded(random.choice(KEYS))} | some(0.5, prev_kv=True)
    if request["key"] == REPEATING and random.random() < 0.3:
        request["ignore_value"] = True
    else:
        request["value"] = encoded(str(next(NUMBERS)) + "." * random.randrange(PADDING))
    return request | (some(0.1, ignore_lease=True) or some(0.2, lease=random.choice(GRANTED[-3:] or ["0"])))


def draw_delete_range(latest: int) -> dict[str, Any]:
    return draw_span() | some(0.5, prev_kv=True)


def draw_comparison(latest: int) -> dict[str, Any]:
    values = {"VALUE": encoded(str(random.randrange(99))), "VERSION": random.randrange(3), "LEASE": 0,
              "CREATE": random.choice([0, draw_revision(latest)]), "MOD": draw_revision(latest)}
    target = random.choice(list(values))
    return draw_span() | {"target": target, "result": random.choice(list(RELATIONS)), FIELDS[target]: values[target]}


def draw_txn(latest: int) -> dict[str, Any]:
    request = {"compare": [draw_comparison(latest) for _ in range(random.randrange(3))]}
    for branch in ("success", "failure"):
        kinds = random.choices(list(DRAWS), [4, 4, 1, 1], k=random.randint(1, 3))
        request[branch] = [{f"request_{kind}": DRAWS[kind](latest)} for kind in kinds]
    return request


DRAWS = {"range": draw_range, "put": draw_put, "delete_range": draw_delete_range, "txn": draw_txn}


def check_revision(history: History, revision: int) -> None:
    pairs = [event["kv"] for event in history.events(revision)]
    keys = [pair["key"] for pair in pairs]
    SINGLE.check(len(set(keys)) == len(keys), revision=revision, keys=keys)
    for pair in pairs:
        if pair["key"] != REPEATING and pair["key"] in map(encoded, KEYS) and "value" in pair:
            note_outcome(pair["value"], revision)


def note_outcome(value: str, revision: int) -> None:
    """The revision 0 stands for a refusal."""
    outcomes = WRITTEN.setdefault(value, [])
    outcomes.append(revision)
    ONCE.check(len(outcomes) == 1, value=value[:20], revisions=outcomes)


def values_of(operation: Any) -> list[str]:
    if txn := operation.get("request_txn"):
        return [value for part in txn["success"] + txn["failure"] for value in values_of(part)]
    return [value for name, value in operation.get("request_put", {}).items() if name == "value"]


def send(member: str, history: History, kind: str, request: Any) -> None:
    latest = history.ledger.latest
    answer = ask(member, "kv/" + kind.replace("_", ""), **request)
    revision = revision_of(answer)
    wrote = kind == "put" or "response_put" in str(answer) or "'deleted'" in str(answer)
    base = revision - 1 if wrote else revision
    if not request.get("serializable"):
        FRESH.check(base >= latest, member=member, kind=kind, revision=revision, latest=latest)
    history.ledger.latest = max(history.ledger.latest, revision)

    def check() -> None:
        events = history.events(revision) if wrote else []
        model = Model(history, base)
        expected = bare(getattr(model, kind)(request, answer))
        expect(MODELLED[kind], bare(answer), expected, member=member, revision=revision, request=request)
        expect(ATOMIC, events, model.events, member=member, revision=revision, request=request)

    history.later(check)


def change(member: str, history: History) -> None:
    history.rules.add(check_revision)
    [kind] = random.choices(["put", "delete_range", "txn"], [3, 1, 6])
    request = DRAWS[kind](history.ledger.latest)
    try:
        send(member, history, kind, request)
    except ErrorAnswer as error:
        if error.is_final():
            for value in values_of({f"request_{kind}": request}):
                note_outcome(value, 0)


def read(member: str, history: History) -> None:
    """Old revisions stay readable until a compaction ("Maintenance": "History compaction")."""
    ledger = history.ledger
    request = draw_range(ledger.latest) | some(0.4, serializable=True, revision=draw_revision(ledger.latest))
    # A serializable read may come from a member that has not yet applied the compaction.
    compacted = 0 if "serializable" in request else ledger.compacted
    try:
        send(member, history, "range", request)
        COMPACTED.check(request.get("revision", compacted) >= compacted, member=member, request=request, at=compacted)
    except ErrorAnswer as error:
        if "has been compacted" in str(error):
            COMPACTED.check("revision" in request and ledger.may_lack(request["revision"]), request=request)
        if "future revision" in str(error):
            FRESH.check("serializable" in request, member=member, request=request)
