"""One connection, which draws its actions at random."""

import json
import mmap
import os
import random
import time
from contextlib import closing
from ctypes import CFUNCTYPE, c_int, c_int64, c_void_p

import sqlite_library as c
from sqlite_checks import Snapshot, check_attached, check_copy, check_derived, check_integrity, read_snapshot
from sqlite_library import LIBRARY, Connection, Refusal
from sqlite_plan import DISK_FAULTS, DURABLE, draw, expect, note_use, uses
from sqlite_queries import check_queries
from sqlite_schema import connect
from sqlite_upkeep import PAGE_SIZES, backup, remove_copy
from sqlite_writes import step

ACTIONS = """write read reopen query integrity checkpoint vacuum vacuum_into backup switch exclusive interrupt
    quota heap_limit""".split()
# All processes share the number of a recent acknowledged commit.
ACKNOWLEDGED = memoryview(mmap.mmap(-1, 8)).cast("q")
STOP = CFUNCTYPE(c_int, c_void_p)(lambda context: 1)
EXCUSED = {c.BUSY, c.LOCKED, c.PROTOCOL, c.SCHEMA, c.INTERRUPT}
EXCUSED |= {c.FULL} if uses("quota") else set()
EXCUSED |= {c.NOMEM} if uses("heap_limit") else set()
EXCUSED |= {c.FULL, c.IOERR, c.CANTOPEN} if DISK_FAULTS != "none" else set()


def pause() -> None:
    time.sleep(random.uniform(0, 0.003))


def record(**event: object) -> None:
    if DURABLE:
        os.write(1, json.dumps(event).encode() + b"\n")


class Worker:
    def __init__(self, name: str) -> None:
        self.copy = f"copy-{name}.db"
        self.db = connect()

    def attempt(self, action: str) -> None:
        try:
            getattr(self, action)()
            note_use(action)
        finally:
            if self.db.handle and self.db.in_transaction():
                self.db.run("ROLLBACK")

    def least_version(self) -> int:
        # Connections that share a cache also share its snapshot, which may be old ("SQLite Shared-Cache Mode").
        return 0 if uses("shared_cache") else ACKNOWLEDGED[0]

    def begin(self, kind: str = "DEFERRED") -> Snapshot:
        least = self.least_version()
        self.db.run(f"BEGIN {kind}")
        seen = read_snapshot(self.db)
        expect("a transaction sees the earlier commits", min(seen.version, least), least)
        return seen

    def read(self) -> None:
        seen = self.begin()
        # Others commit and checkpoint meanwhile. The reader must fetch its old pages again ("Write-Ahead Logging").
        time.sleep(random.choice([0.001, 0.001, 0.02]))
        self.db.run("PRAGMA shrink_memory")
        expect("a read is repeatable", read_snapshot(self.db).token, seen.token)
        check_derived(self.db, seen.items)
        if uses("attach"):
            check_attached(self.db, seen)

    def query(self) -> None:
        with closing(Connection(":memory:")) as twin:
            self.begin().fill_twin(twin)
            check_queries(self.db, twin)

    def integrity(self) -> None:
        check_integrity(self.db, self.begin())

    def write(self) -> None:
        with closing(Connection(":memory:")) as twin:
            before = self.begin(random.choice(["DEFERRED", "IMMEDIATE", "IMMEDIATE", "EXCLUSIVE"]))
            before.fill_twin(twin)
            for _ in range(random.choice([1, 1, 2, 6])):
                step(self.db, twin)
            after = Snapshot(twin)
        if random.random() < 0.2:
            self.db.demand(LIBRARY.sqlite3_db_cacheflush(self.db.handle), "cacheflush")
            pause()
            expect("a writer sees its own changes", Snapshot(self.db).digest, after.digest)
            check_derived(self.db, after.items)
        if draw(["commit", "rollback"]) == "commit":
            self.commit(before, after.digest)
        else:
            self.db.run("ROLLBACK")
            note_use("rollback")

    def commit(self, before: Snapshot, digest: int) -> None:
        """Each commit swaps a token. Seedbed checks the swaps, and so notices a commit that was lost or forked."""
        token = random.getrandbits(48)
        version = before.version + 1
        self.db.run(f"UPDATE head SET version = {version}, token = {token}, digest = {digest}")
        self.db.run(f"PRAGMA user_version={version}")
        if uses("attach"):
            self.db.run("DELETE FROM copied; INSERT INTO copied SELECT id, body FROM items")
            self.db.run(f"UPDATE other_head SET token = {token}")
        client = random.getrandbits(30)
        record(type="invoke", client=client, f="cas", value=[before.token, token])
        try:
            self.db.run("COMMIT")
        except Refusal as refusal:
            # A busy commit leaves its transaction open, and the caller rolls it back ("Transaction", section 2.3).
            record(type="fail" if refusal.code == c.BUSY else "info", client=client, error=str(refusal))
            raise
        record(type="ok", client=client, value=True)
        ACKNOWLEDGED[0] = version

    def reopen(self) -> None:
        self.db.close()
        pause()
        self.db = connect()

    def checkpoint(self) -> None:
        self.db.run(f"PRAGMA wal_checkpoint({random.choice(['PASSIVE', 'PASSIVE', 'FULL', 'RESTART', 'TRUNCATE'])})")

    def vacuum(self) -> None:
        self.db.run(f"PRAGMA page_size={random.choice(PAGE_SIZES)}; PRAGMA auto_vacuum={random.randrange(3)}; VACUUM")

    def vacuum_into(self) -> None:
        least = self.least_version()
        remove_copy(self.copy)
        self.db.run(f"VACUUM INTO '{self.copy}'")
        check_copy(self.copy, least)

    def backup(self) -> None:
        remove_copy(self.copy)
        backup(self.db, self.copy, self.least_version(), random.choice([pause, self.write]))

    def switch(self) -> None:
        self.db.run(f"PRAGMA journal_mode={random.choice(['wal', 'wal', 'delete', 'truncate', 'persist'])}")

    def exclusive(self) -> None:
        """The connection keeps its locks until it closes ("PRAGMA locking_mode")."""
        self.db.run("PRAGMA locking_mode=exclusive")
        try:
            for _ in range(3):
                self.attempt(draw(["write", "checkpoint", "vacuum"]))
        finally:
            self.db.close()

    def interrupt(self) -> None:
        """An interrupted statement has no effect ("Query Progress Callbacks")."""
        LIBRARY.sqlite3_progress_handler(self.db.handle, random.randrange(20, 3000), STOP, None)
        try:
            getattr(self, draw(["write", "vacuum"]))()
        finally:
            LIBRARY.sqlite3_progress_handler(self.db.handle, 0, None, None)

    def quota(self) -> None:
        [(pages,)] = self.db.query("PRAGMA page_count")
        self.db.run(f"PRAGMA max_page_count={pages + random.randrange(1, 4)}")
        try:
            self.attempt("write")
        finally:
            self.db.run("PRAGMA max_page_count=1000000")

    def heap_limit(self) -> None:
        """SQLite survives the failure of any allocation ("Dynamic Memory Allocation In SQLite")."""
        LIBRARY.sqlite3_hard_heap_limit64(c_int64(LIBRARY.sqlite3_memory_used() + int(2 ** random.uniform(14, 20))))
        try:
            getattr(self, draw(["write", "vacuum"]))()
        finally:
            LIBRARY.sqlite3_hard_heap_limit64(c_int64(0))
