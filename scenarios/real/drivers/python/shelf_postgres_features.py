"""Uses a random subset of PostgreSQL's features at once. Usage: `first`, `run` or `finally`."""

import contextlib
import os
import random
import re
import subprocess
import sys
import time
import traceback
from collections.abc import Callable
from functools import partial
from threading import Thread

import postgres_copies as copies
import postgres_upkeep as upkeep
from guarantees import Guarantee, Situation
from postgres_models import ITEMS, REBUILT
from postgres_queries import compare_plans, notify
from postgres_rules import RULES
from postgres_session import Session
from postgres_swarm import FEATURES, LAYOUT, LEAVES, RULE_NAMES, SQL, USED_INDEXES, chosen, reach
from postgres_wire import ServerError

Step = Callable[[Session], None]
# Conflicts and lock timeouts leave the session usable ("PostgreSQL Error Codes").
CONFLICTS = ("40001", "40P01", "55P03")
# These are broken connections, lack of resources, an operator's commands, and disk errors.
FAULTS = ("08", "53", "57", "58030")
FAULT_TEXTS = re.compile("Input/output error|No space left|parallel worker failed to initialize")
EXPECTED = Guarantee("each error has a cause")
# The upkeep keeps to the tables that change.
BUSY = 2 * LEAVES + [table for rule in RULES.values() for table in rule.tables.split()]
CHANGES = chosen("changes", SQL["changes"], 5) + [item for name in FEATURES for item in SQL.get(f"with {name}", [])]
# Each feature has a step for each of its sessions, and a mean pause between steps.
STEPS: dict[str, tuple[list[Step], float]] = {
    "rows": ([model.step for model in ITEMS], 0.1), "checks": ([partial(upkeep.check_some, BUSY)], 0.4),
    **{name: ([rule.step] * 3, 0.06) for name, rule in RULES.items()},
    "rebuilds": ([REBUILT.step], 0.1), "plans": ([compare_plans], 0.01),
    "notifications": ([notify] * 2, 0.4),
    "vacuums": ([partial(upkeep.administer, SQL["vacuums"], BUSY)], 0.08),
    "changes": ([partial(upkeep.administer, CHANGES, BUSY)], 0.12),
    "dump": ([partial(copies.copy, "dump", copies.DUMP)], 0.6),
    "backup": ([partial(copies.copy, "full", copies.BACKUP)], 0.4),
    "subscription": ([copies.steer_subscriber], 0.4),
}


def work(feature: str, number: int, step: Step, pause: float) -> None:
    db = None
    while True:
        time.sleep(random.expovariate(1 / pause))
        try:
            db = db or Session(f"{feature} {number}")
            try:
                step(db)
                reach(f"{feature} works")
            except ServerError as error:
                if error.sqlstate not in CONFLICTS and not db.lacks(error):
                    raise
                EXPECTED.check(True)
                db.run("ROLLBACK")
        except (OSError, subprocess.SubprocessError) as error:
            if isinstance(error, ServerError):
                has_cause = error.sqlstate.startswith(FAULTS + CONFLICTS) or bool(FAULT_TEXTS.search(str(error)))
                EXPECTED.check(has_cause, code=error.sqlstate, error=str(error), statement=db and db.text)
            db = None
            time.sleep(0.15)
        except Exception:
            traceback.print_exc()
            os._exit(1)


def create_shared_tables(db: Session) -> None:
    db.run(";".join(SQL[LAYOUT] + SQL["bank"] + [f"CREATE INDEX ON items USING {index}" for index in USED_INDEXES]))
    for leaf in LEAVES:
        db.run(f"ALTER TABLE {leaf} {random.choice(SQL['storage'])}")


def first() -> None:
    print("features:", FEATURES)
    for feature in [*STEPS, *RULE_NAMES]:
        Situation(f"{feature} works")
    db = Session("first", timeout=30)
    for name, *values in map(str.split, SQL["settings"] + ["summarize_wal on off"] * ("backup" in FEATURES)):
        db.run_if_known(f"ALTER SYSTEM SET {name} = '{random.choice(values)}'")
    db.perform("SELECT pg_reload_conf(); CREATE TABLESPACE space LOCATION '/data/space'")
    create_shared_tables(db)
    db.run(";".join(SQL["schema"] + [rule.schema for rule in RULES.values()]))
    for model in [*ITEMS, REBUILT]:
        model.allow(model.read(db))
    if "subscription" in FEATURES:
        mirror = Session("mirror", "mirror", timeout=30)
        create_shared_tables(mirror)
        copies.subscribe(db, mirror)


def run() -> None:
    for feature in ["rows", "checks", *FEATURES]:
        steps, pause = STEPS.get(feature, ([], 0))
        for number, step in enumerate(steps):
            Thread(target=work, args=(feature, number, step, pause)).start()
    time.sleep(float(os.environ["LOAD_SECONDS"]))
    os._exit(0)


def finish() -> None:
    # The server may still recover from the crash of a backend. It sets no limit to that, so this one is generous.
    for _ in range(20):
        with contextlib.suppress(OSError):
            Session("probe")
            break
        time.sleep(1)
    db = Session("original", timeout=30)
    # The load's sessions may still be at work, and must end before the audit.
    clients = "FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
    while db.run(f"SELECT pg_terminate_backend(pid) {clients}"):
        time.sleep(0.05)
    db.run("SET lock_timeout = 0")
    copies.audit(db, [*ITEMS, REBUILT])
    if "subscription" in FEATURES:
        copies.await_subscriber(db)
    copies.restore(db)


{"first": first, "run": run, "finally": finish}[sys.argv[1]]()
