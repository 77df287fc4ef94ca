"""Checks etcd after the faults and the load. Usage: `MEMBER...`."""

import json
import sys
import time
from contextlib import suppress
from typing import Any

from etcd_gateway import ALL_KEYS, UnknownPath, ask, encoded, revision_of
from etcd_owners import LONG_SECONDS
from etcd_upkeep import SOUND
from guarantees import Guarantee

EXPIRED = Guarantee("abandoned leases expire")
EQUAL = Guarantee("all members hold the same keys")
ATTACHED = Guarantee("a lease lists exactly its keys")
SAME = Guarantee("all members have the same hash, leases and members")
WRITABLE = Guarantee("each member takes writes after the faults")

MEMBERS = sys.argv[1:]
PATIENCE_SECONDS = 20


def insist(member: str, path: str, **request: object) -> Any:
    """Seedbed reports a member that never answers as a timeout of this command."""
    while True:
        try:
            return ask(member, path, 1, **request)
        except UnknownPath:
            return {}
        except OSError:
            time.sleep(0.2)


def read_all(member: str) -> Any:
    return insist(member, "kv/range", **ALL_KEYS)


def leased_keys() -> list[Any]:
    return [pair for pair in read_all(MEMBERS[0]).get("kvs", []) if "lease" in pair]


def wrong_attachments(lease: str) -> list[str]:
    listed = insist(MEMBERS[-1], "lease/timetolive", ID=lease, keys=True).get("keys", [])
    return list(set(listed) ^ {pair["key"] for pair in leased_keys() if pair["lease"] == lease})


def summary(member: str) -> str:
    # The read makes the member catch up.
    read_all(member)
    digest = insist(member, "maintenance/hashkv")
    leases = sorted(lease["ID"] for lease in insist(member, "lease/leases").get("leases", []))
    peers = insist(member, "cluster/member/list")["members"]
    return json.dumps([digest.get("hash"), digest.get("compact_revision"), leases, peers], sort_keys=True)


def differences() -> list[str]:
    summaries = {summary(member) for member in MEMBERS}
    return list(summaries) if len(summaries) > 1 else []


def failed_writes() -> list[str]:
    try:
        for alarm in ask(MEMBERS[0], "maintenance/alarm", 1).get("alarms", []):
            ask(MEMBERS[0], "maintenance/alarm", 1, action="DEACTIVATE", **alarm)
        for member in MEMBERS:
            ask(member, "kv/put", 1, key=encoded("audit"))
    except OSError as error:
        return [str(error)]
    return []


alarms = insist(MEMBERS[0], "maintenance/alarm").get("alarms", [])
SOUND.check("CORRUPT" not in str(alarms), alarms=alarms)

for lease in sorted({pair["lease"] for pair in leased_keys()}):
    if int(insist(MEMBERS[0], "lease/timetolive", ID=lease).get("grantedTTL", 0)) == LONG_SECONDS:
        ATTACHED.await_none(lambda: wrong_attachments(lease), 5)
        # Without its TTL, the lease has ended.
        while "grantedTTL" in insist(MEMBERS[0], "lease/timetolive", ID=lease):
            with suppress(OSError):
                ask(MEMBERS[0], "lease/revoke", 1, ID=lease)

end = time.monotonic() + PATIENCE_SECONDS
while (leased := leased_keys()) and time.monotonic() < end:
    time.sleep(0.5)
EXPIRED.check(not leased, keys=leased)

# An only member is compared with itself.
for member in MEMBERS[1:] or MEMBERS:
    while True:
        before, own, after = map(read_all, [MEMBERS[0], member, MEMBERS[0]])
        # A write between the reads would explain a difference.
        if revision_of(before) == revision_of(after):
            break
    revisions = {MEMBERS[0]: revision_of(before), member: revision_of(own)}
    EQUAL.check(revision_of(own) == revision_of(before) and own.get("kvs") == before.get("kvs"), revisions=revisions)

SAME.await_none(differences, PATIENCE_SECONDS)
WRITABLE.await_none(failed_writes, PATIENCE_SECONDS)
