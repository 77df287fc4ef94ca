"""Moves keys between leases, and revokes those (etcd's manual, "etcd API": "Lease API")."""

import random
from typing import Any

from etcd_gateway import ask, encoded, refusal, revision_of
from etcd_history import History, expect
from guarantees import Guarantee

TOGETHER = Guarantee("the end of a lease deletes exactly its keys, in one revision")
LASTING = Guarantee("a long lease exists exactly from its grant until its revocation")
REVOKED = Guarantee("a revoked lease has no keys")

# No run lasts this long.
LONG_SECONDS = 3600
# No client deletes these keys, so only the end of a lease can.
KEYS = [encoded(f"owned/{number}") for number in range(5)]
GRANTED: list[str] = []
LIVE: set[str] = set()
ENDED: set[str] = set()


def keys_of(lease: object, state: Any) -> list[str]:
    return sorted(key for key, pair in state.items() if pair.get("lease", "") == lease)


def check_revision(history: History, revision: int) -> None:
    deleted = sorted(event["kv"]["key"] for event in history.events(revision) if event.get("type") == "DELETE")
    before = history.state(revision - 1)
    for key in set(deleted) & set(KEYS):
        lease = before.get(key, {}).get("lease")
        expect(TOGETHER, deleted, keys_of(lease, before), revision=revision, lease=lease)
        LASTING.check(lease not in LIVE, revision=revision, lease=lease)


def grant(member: str, history: History) -> None:
    seconds = random.choice([2, LONG_SECONDS, LONG_SECONDS])
    lease = ask(member, "lease/grant", TTL=seconds, ID=random.choice([0, random.getrandbits(62)]))["ID"]
    GRANTED.append(lease)
    if seconds == LONG_SECONDS:
        LIVE.add(lease)


def attach(member: str, history: History) -> None:
    lease = random.choice(["0", *GRANTED[-4:]])
    missing = refusal(member, "kv/put", "lease not found", key=random.choice(KEYS), lease=lease)
    LASTING.check(lease not in (LIVE if missing else ENDED), member=member, lease=lease, missing=missing)


def revoke(member: str, history: History) -> None:
    lease = random.choice(GRANTED[-5:])
    LIVE.discard(lease)
    revision = revision_of(ask(member, "lease/revoke", ID=lease))
    ENDED.add(lease)
    history.later(lambda: expect(REVOKED, keys_of(lease, history.state(revision)), [], lease=lease, revision=revision))


def list_leases(member: str, history: History) -> None:
    # The read makes the member catch up.
    ask(member, "kv/range", key=KEYS[0])
    listed = {lease["ID"] for lease in ask(member, "lease/leases").get("leases", [])}
    expect(LASTING, sorted(listed & (LIVE | ENDED)), sorted(LIVE), member=member)


def use_leases(member: str, history: History) -> None:
    history.rules.add(check_revision)
    [step] = random.choices([grant, attach, revoke, list_leases], [1, 6, 1, 1]) if GRANTED else [grant]
    step(member, history)
