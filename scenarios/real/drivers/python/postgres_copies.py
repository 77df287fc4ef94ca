"""Copies that are made under load. The audit restores them, and checks them like the original."""

import json
import os
import random
import shutil
import subprocess
import time
from pathlib import Path

from guarantees import Guarantee
from postgres_models import ITEMS, REBUILT, Model
from postgres_rules import Rule
from postgres_session import Session
from postgres_swarm import FEATURES, LEAVES, SQL, chosen, reach
from postgres_upkeep import check_all

BIN = Path(os.environ["SHELF"], "bin")
SERVER = "--host postgres --username postgres"
# A dump shows one snapshot ("SQL Dump"). Rebuilt tables are exempt from that ("Caveats").
DUMP = f"pg_dump {SERVER} --exclude-schema scratch --file /tmp/dump"
# A base backup recovers to a moment of its period ("Making a Base Backup").
BACKUP = f"pg_basebackup {SERVER} -c fast --no-sync -X fetch -D /tmp/{{0}} -T /data/space=/tmp/{{0}}-space"
NOTES = Path("/tmp/periods")
PERIODS: dict[str, list[float]] = json.loads(NOTES.read_text()) if NOTES.exists() else {}
PUBLISHED = [*LEAVES, "accounts", "entries"]
CONVERGES = Guarantee("a subscriber catches up with its publisher")


def call(command: str, timeout: float = 30) -> None:
    program, *words = command.split()
    subprocess.run([BIN / program, *words], check=True, timeout=timeout, stdout=subprocess.DEVNULL)


def copy(name: str, command: str, db: Session, timeout: float = 3) -> None:
    """Makes a copy once, and notes the period that it may show."""
    if name not in PERIODS:
        for folder in (name, f"{name}-space"):
            shutil.rmtree(f"/tmp/{folder}", ignore_errors=True)
        start = time.monotonic()
        call(command.format(name), timeout)
        PERIODS[name] = [start, time.monotonic()]
        NOTES.with_suffix(".new").write_text(json.dumps(PERIODS))
        NOTES.with_suffix(".new").replace(NOTES)


def audit(db: Session, models: list[Model], copy_name: str = "") -> None:
    db.settle("%")
    for model in models:
        model.recall(*PERIODS.get(copy_name, []))
        model.verify(db)
    check_all(db)
    reach(f"the audit of {db.name} ends")


def restore(db: Session) -> None:
    if "dump" in PERIODS:
        db.run("CREATE DATABASE restored TEMPLATE template0")
        # The set-up makes this extension in single-user mode. An old `pg_dump` then takes it for a built-in one.
        Session("dump", "restored", timeout=30).run("CREATE EXTENSION bloom")
        # A dump may describe an index badly that was dropped meanwhile. Its rows must still be right.
        call(f"psql {SERVER} --quiet --set ON_ERROR_STOP={'changes' not in FEATURES} --file /tmp/dump restored")
        audit(Session("dump", "restored", timeout=30), ITEMS, "dump")
    if "full" in PERIODS:
        name = folder = "full"
        # The increment spans the faults since the full backup ("Making an Incremental Backup").
        if db.run_if_known("SHOW summarize_wal") == [("on",)]:
            name, folder = "increment", "both"
            copy(name, f"{BACKUP} --incremental /tmp/full/backup_manifest", db, timeout=30)
            call(f"pg_combinebackup -N /tmp/full /tmp/{name} -o /tmp/both -T /tmp/{name}-space=/tmp/both-space")
        if (BIN / "pg_verifybackup").exists():
            call(f"pg_verifybackup /tmp/{folder}")
        with open(f"/tmp/{folder}/postgresql.auto.conf", "a") as settings:
            settings.write("fsync = off\nmax_logical_replication_workers = 0\n")
        call(f"pg_ctl start -D /tmp/{folder}")
        audit(Session(name, host="127.0.0.1", timeout=30), [*ITEMS, REBUILT], name)


def subscribe(db: Session, mirror: Session) -> None:
    """The subscriber is a second database of this server. So its slot must exist first ("CREATE SUBSCRIPTION")."""
    db.run(f"CREATE PUBLICATION changes FOR TABLE {', '.join(PUBLISHED)}")
    db.run("SELECT pg_create_logical_replication_slot('mirror', 'pgoutput')")
    mirror.run("""CREATE SUBSCRIPTION mirror CONNECTION 'host=127.0.0.1 user=postgres dbname=postgres'
        PUBLICATION changes WITH (create_slot = false, enabled = false)""")
    for option in chosen("subscription", SQL["subscription"], 2):
        mirror.run_if_known(f"ALTER SUBSCRIPTION mirror SET ({option})")


def steer_subscriber(db: Session) -> None:
    mirror = Session("mirror", "mirror")
    mirror.run(f"ALTER SUBSCRIPTION mirror {random.choice(['ENABLE'] * 4 + ['DISABLE'])}")
    # A subscriber applies whole transactions, once all its tables are ready ("Logical Replication", "Architecture").
    if not mirror.run("SELECT FROM pg_subscription_rel WHERE srsubstate <> 'r'"):
        Rule(*SQL["rule locks"]).check(mirror)


def await_subscriber(db: Session) -> None:
    mirror = Session("mirror", "mirror", timeout=30)
    mirror.run("ALTER SUBSCRIPTION mirror ENABLE")
    digests = [f"SELECT md5(string_agg(t::text, '' ORDER BY id)) FROM {table} t" for table in PUBLISHED]
    CONVERGES.await_none(lambda: [query for query in digests if db.run(query) != mirror.run(query)], seconds=60)
