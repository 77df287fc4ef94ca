"""Checks one snapshot. Each commit stores a digest of the writer's twin, so any process can check any copy."""

import random
import zlib
from collections import namedtuple
from contextlib import closing

from sqlite_library import IOERR, NOMEM, Connection, Refusal
from sqlite_plan import DISK_FAULTS, expect, note_use, uses
from sqlite_queries import WORDS
from sqlite_schema import COLUMNS, SEARCHES, TABLES, TEAMS, to_values

Item = namedtuple("Item", "id team tag n words body")


class Snapshot:
    def __init__(self, db: Connection) -> None:
        [(self.version, self.token, self.stored_digest)] = db.query("SELECT * FROM head")
        [(self.blob,)] = db.query("SELECT hex(body) FROM files")
        self.items = sorted(Item(*row) for row in db.query(f"SELECT {COLUMNS} FROM items"))
        self.digest = zlib.crc32(repr((self.blob, self.items)).encode())

    def fill_twin(self, twin: Connection) -> None:
        twin.run(f"PRAGMA automatic_index=off; PRAGMA foreign_keys=on; BEGIN; {TABLES})")
        twin.run(f"UPDATE files SET body = x'{self.blob}'")
        if self.items:
            twin.run(f"INSERT INTO items VALUES {to_values(self.items)}")


def read_snapshot(db: Connection) -> Snapshot:
    """A transaction sees all of a commit or nothing of it ("Isolation In SQLite")."""
    seen = Snapshot(db)
    expect("a snapshot is one whole commit", seen.digest, seen.stored_digest, f"version {seen.version}")
    expect("the header belongs to the commit", db.query("PRAGMA user_version"), [(seen.version,)])
    return seen


def check_derived(db: Connection, items: list[Item]) -> None:
    """Triggers and virtual tables take part in the transaction ("CREATE TRIGGER", "The Virtual Table Mechanism")."""
    totals = [(team, sum(item.n for item in items if item.team == team)) for team in TEAMS]
    expect("triggers keep the totals", sorted(db.query("SELECT * FROM teams")), totals)
    for name in SEARCHES:
        a, b = random.choices(WORDS, k=2)
        # Each pattern has a test of the text beside it ("SQLite FTS5 Extension", section 3).
        pattern, needles, join = random.choice([
            (f"{a[:2]}*", [f" {a[:2]}"], all), (f"{a} {b}", [f" {a} ", f" {b} "], all),
            (f"{a} OR {b}", [f" {a} ", f" {b} "], any), (f'"{a} {b}"', [f" {a} {b} "], all)])
        order = random.choice(["ASC", "DESC"])
        found = db.query(f"SELECT rowid FROM {name} WHERE {name} MATCH '{pattern}' ORDER BY rowid {order}")
        wanted = [(item.id,) for item in items if join(needle in f" {item.words} " for needle in needles)]
        expect(f"{name} finds each match", found, sorted(wanted, reverse=order == "DESC"), pattern)
        note_use(name)
    if uses("rtree"):
        x = random.randrange(50)
        found = db.query(f"SELECT id FROM boxes WHERE x1 >= {x} AND y0 <= 3")
        wanted = [(item.id,) for item in items if item.n + 5 >= x and item.team <= 3]
        expect("an R*Tree finds each box", sorted(found), wanted)
        note_use("rtree")


def check_attached(db: Connection, seen: Snapshot) -> None:
    """A commit of two files is atomic ("ATTACH DATABASE")."""
    found = db.query("SELECT token FROM other_head") + sorted(db.query("SELECT id, body FROM copied"))
    wanted = [(seen.token,)] + [(item.id, item.body) for item in seen.items]
    expect("both files have the same commit", found, wanted)
    note_use("attach")


def check_integrity(db: Connection, seen: Snapshot, calm: bool = False) -> None:
    # The search comes first. Otherwise FTS5 checks the segments that it has cached, and reports damage that is none.
    check_derived(db, seen.items)
    verdict = db.query("PRAGMA integrity_check")
    # The pragma reports a failed read or allocation as damage.
    if verdict != [("ok",)] and not calm and (DISK_FAULTS == "errors" or uses("heap_limit")):
        raise Refusal(IOERR if DISK_FAULTS == "errors" else NOMEM, str(verdict))
    expect("integrity_check passes", verdict, [("ok",)])
    expect("foreign_key_check passes", db.query("PRAGMA foreign_key_check"), [])


def check_copy(uri: str, least_version: int, calm: bool = False) -> None:
    """A copy is a consistent snapshot ("SQLite Backup API", "VACUUM", section 2.1)."""
    with closing(Connection(uri)) as copy:
        copy.run("BEGIN")
        seen = read_snapshot(copy)
        expect("a copy has the earlier commits", min(seen.version, least_version), least_version)
        check_integrity(copy, seen, calm)
