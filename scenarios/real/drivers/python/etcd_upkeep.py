"""Maintains the cluster under load (etcd's manual, "Maintenance" and "Data Corruption")."""

import random
from threading import Event

from etcd_gateway import ask, encoded, refusal
from etcd_history import History
from etcd_keys import draw_revision
from guarantees import Guarantee

HASHED = Guarantee("a revision has the same hash on all members")
SOUND = Guarantee("etcd raises no corruption alarm")
CAPPED = Guarantee("a space alarm stops writes")

HASHES: dict[tuple[int, str], tuple[str, str]] = {}
# A request to disarm may take effect late if it got no answer.
UNANSWERED: list[object] = []
ALARMED = Event()


def compact(member: str, history: History) -> None:
    history.ledger.compact(member, draw_revision(history.ledger.latest), physical=random.random() < 0.5)


def defragment(member: str, history: History) -> None:
    ask(member, "maintenance/defragment", 2)


def compare_hash(member: str, history: History) -> None:
    """Hashes are comparable if they have the same compaction. Round revisions make the members' hashes meet."""
    revision = max(1, history.ledger.latest // 20 * 20)
    answer = ask(member, "maintenance/hashkv", revision=revision)
    other, digest = HASHES.setdefault((revision, answer.get("compact_revision")), (member, answer.get("hash")))
    HASHED.check(answer.get("hash") == digest, member=member, other=other, revision=revision, answer=answer)


def tend_alarms(member: str, history: History) -> None:
    """Raises and disarms the alarm of "Space quota"."""
    answer = ask(member, "maintenance/alarm")
    alarms = answer.get("alarms", [])
    SOUND.check("CORRUPT" not in str(alarms), alarms=alarms)
    if "NOSPACE" in str(alarms):
        # etcd may apply a write and still report a lack of space, but no write may succeed.
        refused = refusal(member, "kv/put", "space exceeded", key=encoded("capped"))
        CAPPED.check(refused or bool(UNANSWERED), member=member, alarms=alarms)
        for alarm in alarms:
            if alarm["alarm"] == "NOSPACE":
                UNANSWERED.append(alarm)
                ask(member, "maintenance/alarm", action="DEACTIVATE", **alarm)
                UNANSWERED.pop()
    elif random.random() < 0.08:
        ALARMED.set()
        # etcd 3.4.3 lists its alarms without a header. It accepts an alarm that names no member.
        owner = answer.get("header", {}).get("member_id", 0)
        ask(member, "maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID=owner)
