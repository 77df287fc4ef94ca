"""Tests DuckDB. `create PLAN` makes the tables, and `load PLAN SECONDS` uses and audits them."""

import os
import random
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from duckdb_catalog import Catalog
from duckdb_rules import RULES
from duckdb_session import ANSWERS, PATIENCE_SECONDS, Failed, Session, demand, pause
from duckdb_tables import Tables
from duckdb_upkeep import Upkeep
from duckdb_writer import Writer

Result = TypeVar("Result")


def insist(action: Callable[[Session], Result]) -> Result:
    """Repeats an action until the faults let it succeed."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        session = Session()
        try:
            return action(session)
        except Failed as failure:
            demand(ANSWERS, time.monotonic() < deadline, error=str(failure))
            time.sleep(0.1)
        finally:
            session.close()


def create(session: Session, tables: Tables) -> None:
    for statement in [*tables.definitions, "CREATE TABLE fences (x INTEGER)", "CREATE TABLE notes (x INTEGER)"]:
        session.run(statement)
    for rule in rules:
        # A rule that the release refuses leaves no table.
        session.run("BEGIN")
        session.run("COMMIT" if all(map(session.attempt, rule.setup)) else "ROLLBACK")


def repeat(step: Callable[[Session], None], end: float) -> None:
    session = Session()
    while time.monotonic() < end:
        try:
            step(session)
        except Failed:
            session.roll_back()
        for _ in range(random.randint(1, 3)):
            pause()
    session.close()


def load(tables: Tables, end: float) -> None:
    writers = [Writer(tables, lane, plan) for lane in range(plan.randint(1, 3))]
    upkeep = insist(lambda session: Upkeep(session, tables, writers, random.Random(sys.argv[2] + "upkeep")))
    owners: list[Writer | Catalog] = [*writers, Catalog(plan)] if plan.random() < 0.5 else [*writers]
    steps: list[Callable[[Session], None]] = [owner.step for owner in owners]
    steps += [upkeep.step] * plan.randint(1, 2)
    active = [rule for rule in rules if insist(lambda session: session.attempt(rule.breaches))]
    steps += [lambda session: random.choice(active).step(session)] * (2 if active else 0)
    with ThreadPoolExecutor(len(steps)) as pool:
        sessions = [pool.submit(repeat, step, end) for step in steps]
        time.sleep(max(0, end - time.monotonic()))
        # A further restart would hide a session that hangs.
        subprocess.run([os.environ["ANTITHESIS_STOP_FAULTS"], "60"], check=True)
        for finished in sessions:
            finished.result()
    # The second audit reads what a clean close has left in the file.
    for last in ["reopen", "CHECKPOINT"]:
        for owner in owners:
            insist(owner.verify)
        for rule in active:
            insist(rule.verify)
        insist(lambda session: session.run(last))
    ANSWERS.check(True)


plan = random.Random(sys.argv[2])
rules = plan.sample(RULES, plan.randint(0, 2))
shared = insist(lambda session: Tables(session, random.Random(sys.argv[2] + "tables")))
if sys.argv[1] == "create":
    create(Session(), shared)
else:
    load(shared, time.monotonic() + float(sys.argv[3]))
