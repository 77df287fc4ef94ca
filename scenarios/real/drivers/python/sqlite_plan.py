"""Decides which features a seed uses, and reports their checks. The scenario's settings are environment variables."""

import random
from collections.abc import Iterable
from functools import cache
from os import environ

from guarantees import Guarantee
from sqlite_library import LIBRARY, RELEASE

# A feature needs this release of SQLite 3, or this compile-time option. The others have no such need.
FEATURES: dict[str, int | str] = dict.fromkeys("""
    insert update move delete cascade savepoint blob cursor indexes tables statistics reclaim rollback
    interrupt quota query integrity checkpoint vacuum backup switch exclusive attach threads shared_cache kill
    without_rowid""".split(), 0)
FEATURES |= {"upsert": 24, "alter": 26, "vacuum_into": 27, "generated": 31, "heap_limit": 31, "returning": 35}
FEATURES |= {"update_from": 33, "fts5": "FTS5", "fts4": "FTS4", "rtree": "RTREE"}
KEYS = int(environ["KEYS"])
DISK_FAULTS = environ["DISK_FAULTS"]
DURABLE = environ["DURABLE"] == "yes"
declare = cache(Guarantee)
passed: set[str] = set()


def is_offered(feature: str) -> bool:
    need = FEATURES[feature]
    if isinstance(need, int):
        return RELEASE >= need
    return bool(LIBRARY.sqlite3_compileoption_used(f"ENABLE_{need}".encode()))


# Each process of a run draws the same values from this.
MIX = random.Random(int(environ["MIX"]))
SHARE = MIX.choice([0.25, 0.5, 0.8])
WEIGHTS = {feature: MIX.choice([1, 1, 3, 9]) * (MIX.random() < SHARE) * is_offered(feature) for feature in FEATURES}
WEIGHTS |= {"insert": 9, "write": MIX.choice([10, 30]), "read": 3, "reopen": MIX.choice([0, 1, 5]), "commit": 15}
# A commit of two files is atomic only with a synced rollback journal ("Atomic Commit In SQLite", section 5).
if environ["JOURNAL"] == "wal" or environ["SYNCHRONOUS"] == "off":
    WEIGHTS["attach"] = 0
# A run without durable commits must stay in WAL mode, since only that mode then rules out corruption.
if WEIGHTS["attach"] or not DURABLE:
    WEIGHTS["switch"] = 0
if not WEIGHTS["threads"] or MIX.random() < 0.5:
    WEIGHTS["shared_cache"] = 0
# Virtual tables are unsafe in a shared cache. A refused VACUUM corrupts a text index, and integrity_check deadlocks.
if WEIGHTS["shared_cache"]:
    WEIGHTS |= {"fts4": 0, "fts5": 0, "rtree": 0}


def uses(feature: str) -> bool:
    return WEIGHTS[feature] > 0


def draw(features: Iterable[str]) -> str:
    names = list(features)
    return random.choices(names, [WEIGHTS[name] for name in names])[0]


def expect(promise: str, found: object, wanted: object, context: str = "") -> None:
    """Reports each failure, but only the first success, since a report costs time."""
    if found != wanted:
        declare(promise).check(False, found=str(found)[:600], wanted=str(wanted)[:600], context=context[:900])
    elif promise not in passed:
        passed.add(promise)
        declare(promise).check(True)


def note_use(feature: str) -> None:
    expect(f"{feature} is used", True, True)
