"""Reads, maintains and copies the shared tables while the writers go on. None of this may change their rows."""

import random
import re
from collections.abc import Callable

from duckdb_session import Session, demand, pause
from duckdb_tables import TABLES, Tables
from duckdb_writer import Writer
from guarantees import Guarantee, Situation

# Each script is one transaction, or one statement. The names are those of the manual's pages.
CHORES = {
    "CHECKPOINT": ["CHECKPOINT"],
    "FORCE CHECKPOINT": ["FORCE CHECKPOINT"],
    "VACUUM": ["VACUUM {t}", "ANALYZE {t}"],
    "CREATE INDEX": ["CREATE INDEX {t}_{c} ON {t} ({c})", "DROP INDEX IF EXISTS {t}_{c}",
                     "CREATE UNIQUE INDEX {t}_pair ON {t} (id, lane)", "DROP INDEX IF EXISTS {t}_pair"],
    "ALTER TABLE": ["ALTER TABLE {t} ADD extra INTEGER DEFAULT 7", "ALTER TABLE {t} DROP IF EXISTS extra",
                    "ALTER TABLE {t} ALTER n TYPE BIGINT", "ALTER TABLE {t} ALTER n TYPE INTEGER",
                    "ALTER TABLE {t} ALTER v SET NOT NULL", "ALTER TABLE {t} ALTER v DROP NOT NULL",
                    "ALTER TABLE {t} RENAME TO away; ALTER TABLE away RENAME TO {t}"],
}
FORMATS = ["parquet", "csv", "json"]
USED = {name: Situation(f"upkeep uses {name}") for name in [
    *CHORES, "snapshot", "COPY FROM DATABASE", "EXPORT DATABASE", "COPY", "spill", "reopen", "lock"]}
ONCE = ["spill", "lock"]
SELDOM = ["COPY FROM DATABASE", "EXPORT DATABASE", "COPY", "reopen"]

SNAPSHOT = Guarantee("a snapshot shows a recent commit of each writer")
STABLE = Guarantee("a snapshot does not change")
COPIED = Guarantee("a copy shows a recent commit of each writer")
SPILLED = Guarantee("a table that spills keeps its rows")
LOCKED = Guarantee("a second process cannot open the file")


class Upkeep:
    def __init__(self, session: Session, tables: Tables, writers: list[Writer], plan: random.Random) -> None:
        self.tables = tables
        self.writers = writers
        self.kinds = [name for name in USED if plan.random() < (0.2 if name in ONCE else 0.45)]
        release = [int(it) for it in re.findall(r"\d+", session.run("SELECT version()")[0][0])]
        # Before 1.4, this statement aborts other transactions ("CHECKPOINT Statement").
        if release < [1, 4] and "FORCE CHECKPOINT" in self.kinds:
            self.kinds.remove("FORCE CHECKPOINT")

    def check(self, guarantee: Guarantee, read: Callable[[], dict[int, dict[str, list[int]]]]) -> object:
        floors = [writer.ledger.floor for writer in self.writers]
        lanes = read()
        for writer, floor in zip(self.writers, floors):
            seen = lanes.get(writer.lane, {})
            allowed = writer.ledger.summaries[floor:]
            demand(guarantee, seen in allowed, lane=writer.lane, seen=seen, allowed=allowed[:9])
        return lanes

    def snapshot(self, session: Session) -> None:
        """A transaction sees one snapshot ("Transaction Management", "Isolation Level")."""
        def begin() -> dict[int, dict[str, list[int]]]:
            session.run("BEGIN")
            return self.tables.read(session)

        first = self.check(SNAPSHOT, begin)
        for _ in range(random.choice([1, 4, 15])):
            pause()
        again = self.tables.read(session)
        demand(STABLE, again == first, first=first, again=again)
        session.run("COMMIT")

    def copy(self, session: Session, kind: str) -> dict[int, dict[str, list[int]]]:
        """Restores a backup into a new file, and reads that."""
        name = f"copy{random.getrandbits(40)}"
        options = f"(FORMAT {random.choice(FORMATS)})"
        try:
            session.run(f"ATTACH '{name}.db' AS {name}")
            if kind == "EXPORT DATABASE":
                session.run(f"EXPORT DATABASE '{name}' {options}")
                session.run(f"USE {name}")
                session.run(f"IMPORT DATABASE '{name}'")
                session.run("USE store")
            else:
                session.run("BEGIN")
                if kind == "COPY FROM DATABASE":
                    session.run(f"COPY FROM DATABASE store TO {name}")
                for table in TABLES if kind == "COPY" else []:
                    session.run(f"COPY {table} TO '{name}.{table}' {options}")
                    session.run(f"CREATE TABLE {name}.{table} AS SELECT * FROM {table} LIMIT 0")
                    session.run(f"COPY {name}.{table} FROM '{name}.{table}' {options}")
                session.run("COMMIT")
            lanes = self.tables.read(session, name + ".{}")
            session.run(f"DETACH {name}")
            return lanes
        finally:
            # A failure may leave the copy as this session's default database.
            session.close()

    def step(self, session: Session) -> None:
        kinds = self.kinds + ["snapshot"]
        kind = random.choices(kinds, [1 if name in SELDOM else 4 for name in kinds])[0]
        if kind in ONCE:
            self.kinds = [name for name in self.kinds if name != kind]
        if kind in CHORES:
            column = random.choice(["id", "v", "c0"])
            script = random.choice(CHORES[kind]).format(t=random.choice(list(TABLES)), c=column)
            if "CHECKPOINT" not in kind and random.random() < 0.6 or ";" in script:
                script = f"BEGIN; {script}; {random.choice(['COMMIT', 'COMMIT', 'ROLLBACK'])}"
            for statement in script.split("; "):
                session.run(statement)
                pause()
        elif kind == "snapshot":
            self.snapshot(session)
        elif kind == "spill":
            # Data may be larger than the memory ("Tuning Workloads", "Spilling to Disk").
            session.run("CREATE TEMPORARY TABLE large AS SELECT range AS x FROM range(6500000)")
            rows = session.run("SELECT count(*), sum(x) FROM large")
            demand(SPILLED, rows == [[6500000, 6500000 * 6499999 // 2]], rows=rows)
            session.close()
        elif kind == "lock":
            # Only one process can write ("Concurrency").
            error = session.run("second process")[0][0]
            demand(LOCKED, bool(error), error=error)
        elif kind == "reopen":
            session.run("reopen")
        else:
            self.check(COPIED, lambda: self.copy(session, kind))
        USED[kind].check(True)
