"""Maintenance and copies. None of them may change the rows, or disturb another connection."""

import ctypes
import os
import random
from collections.abc import Callable
from contextlib import closing, suppress

from sqlite_checks import check_copy
from sqlite_library import BUSY, DONE, LIBRARY, LOCKED, RELEASE, Connection, Refusal
from sqlite_queries import INDEXES
from sqlite_schema import CONTENT, SEARCHES

KEPT_BACKUP = "kept.db"
PAGE_SIZES = [512, 1024, 4096, 8192]
# These run within a transaction, and are atomic with it ("Transaction").
REORGANIZATIONS = {
    "indexes": [f"CREATE INDEX IF NOT EXISTS index{at} ON items{index}" for at, index in enumerate(INDEXES)]
    + [f"DROP INDEX IF EXISTS index{at}" for at in range(len(INDEXES))] + ["REINDEX items"],
    # With auto-vacuum, a dropped table moves the root page of another ("Database File Format", section 1.8).
    "tables": [f"CREATE TABLE IF NOT EXISTS scratch{at} AS SELECT * FROM items" for at in range(2)]
    + [f"DROP TABLE IF EXISTS scratch{at}" for at in range(2)],
    "alter": ["ALTER TABLE items RENAME TO moved; ALTER TABLE moved RENAME TO items",
              "ALTER TABLE items RENAME n TO moved; ALTER TABLE items RENAME moved TO n"]
    + ["ALTER TABLE items ADD extra DEFAULT 7; ALTER TABLE items DROP extra"] * (RELEASE >= 35),
    "statistics": ["ANALYZE main", "ANALYZE items", "PRAGMA optimize"],
    "reclaim": ["PRAGMA incremental_vacuum(3)", "PRAGMA incremental_vacuum", "PRAGMA shrink_memory"]
    + [f"INSERT INTO {name}({name}) VALUES ('{command}')" for name in SEARCHES
       for command in ["optimize", "integrity-check"] + ["rebuild"] * (name == "fts4" or "''" not in CONTENT)]
    + ["INSERT INTO fts5(fts5, rank) VALUES ('merge', -3)"] * ("fts5" in SEARCHES)
    + ["INSERT INTO fts4(fts4) VALUES ('merge=3,2')"] * ("fts4" in SEARCHES),
}


def remove_copy(path: str) -> None:
    for suffix in ("-journal", "-wal", "-shm", ""):
        with suppress(FileNotFoundError):
            os.remove(path + suffix)


def backup(db: Connection, path: str, least_version: int, meanwhile: Callable[[], None]) -> None:
    """A backup follows the commits that happen between its steps ("SQLite Backup API", section 3.1)."""
    with closing(Connection(path)) as copy:
        copy.run("PRAGMA synchronous=extra")
        if random.random() < 0.5:
            copy.run(f"PRAGMA page_size={random.choice(PAGE_SIZES)}", "CREATE TABLE old AS SELECT zeroblob(30000)")
        handle = ctypes.c_void_p(LIBRARY.sqlite3_backup_init(copy.handle, b"main", db.handle, b"main"))
        if not handle:
            raise Refusal(LIBRARY.sqlite3_errcode(copy.handle), "cannot start a backup")
        try:
            for pages in (3, 20, -1):
                code = LIBRARY.sqlite3_backup_step(handle, pages)
                if code & 0xFF not in (0, BUSY, LOCKED) or pages < 0:
                    break
                meanwhile()
        finally:
            LIBRARY.sqlite3_backup_finish(handle)
        if code != DONE:
            raise Refusal(code, "a step of a backup failed")
    check_copy(path, least_version)
    # The backup was a durable commit, so the last stage checks it again.
    os.replace(path, KEPT_BACKUP)
