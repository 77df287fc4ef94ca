"""Transactions that race on a few rows. Each rule has a query for the rows that break its promise."""

import random
import time

from guarantees import Guarantee
from postgres_session import LEVELS, Session
from postgres_swarm import FEATURES, RULE_NAMES, SQL
from postgres_wire import ServerError

HOLDS = Guarantee("no row breaks a rule")


class Rule:
    def __init__(self, levels: str, tables: str, schema: str, violations: str, *actions: str) -> None:
        self.levels = LEVELS if levels == "any level" else levels.split(", ")
        self.tables = tables
        self.schema = schema
        self.violations = violations
        self.actions = actions

    def check(self, db: Session) -> None:
        rows = db.run(self.violations)
        HOLDS.check(not rows, query=self.violations, reader=db.name, rows=rows[:5])

    def act(self, db: Session) -> None:
        db.perform(random.choice(self.actions), a=random.randrange(6), b=random.randrange(6), side=random.randrange(2),
                   slot=int(time.monotonic() * 15) % 500)

    def step(self, db: Session) -> None:
        # A crash may lose a commit that does not wait, but it breaks no rule ("Asynchronous Commit").
        waits = random.choice(["on", "off"])
        db.run(f"BEGIN ISOLATION LEVEL {random.choice(self.levels)}; SET LOCAL synchronous_commit = {waits}")
        try:
            self.act(db)
            if random.random() < 0.4:
                db.run("SAVEPOINT s")
                self.act(db)
                db.run(random.choice(["RELEASE s", "ROLLBACK TO s"]))
            outcome = random.choice(["COMMIT"] * 7 + ["ROLLBACK"])
            # A concurrent refresh makes temporary tables, which no prepared transaction may have.
            if random.random() < 0.1 and self.tables != "facts":
                db.run(f"PREPARE TRANSACTION '{outcome}:{db.name}'")
                db.settle(db.name, delay=0.05)
            else:
                db.run(outcome)
        except ServerError as error:
            # Class 23 is a constraint at work.
            if not error.sqlstate.startswith("23"):
                raise
            db.run("ROLLBACK")
        if random.random() < 0.3:
            self.check(db)


RULES = {name: Rule(*SQL[f"rule {name}"]) for name in RULE_NAMES if name in FEATURES}
