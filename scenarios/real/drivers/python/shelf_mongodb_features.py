"""Tests a random subset of MongoDB's features at once. Usage: `prepare`, `run` or `audit`."""

import os
import pickle
import random
import sys
import threading
import time
from contextlib import suppress
from functools import partial
from pathlib import Path
from queue import SimpleQueue
from typing import Any

from pymongo.errors import OperationFailure, PyMongoError  # type: ignore[import]

from guarantees import Guarantee, Situation
from mongodb_audit import Restarts, audit_metadata, list_differences, validate
from mongodb_base import MEMBERS, Feature, insist
from mongodb_features import Capped, Catalog, Expiry, Series, Tickets, UnsafeWrites
from mongodb_maintenance import PARAMETERS, Chunks, Indexes, Members
from mongodb_reads import Documents
from mongodb_writes import audit_writes

FIXED = [Documents, Restarts, Chunks]
OPTIONAL = [Tickets, Tickets, Capped, Expiry, Series, Catalog, UnsafeWrites, Indexes, Members]
PLAN = Path("plan.pickle")


def prepare() -> None:
    for member in MEMBERS.values():
        for name, choices in PARAMETERS.items():
            # An old server lacks some parameters.
            with suppress(OperationFailure):
                member.admin.command({"setParameter": 1, name: random.choice(choices)})
    share = float(os.environ["FEATURE_SHARE"])
    drawn = FIXED + [it for it in OPTIONAL if random.random() < share]
    features = [it for it in drawn if it.actions]
    for feature in features:
        feature().prepare()
    PLAN.write_bytes(pickle.dumps(features))


def work(feature: Feature) -> None:
    successes = {name: Situation(name) for name in feature.actions}
    while True:
        name = random.choice(feature.actions)
        try:
            getattr(feature, name)()
            successes[name].check(True)
        except PyMongoError as error:
            print(name, repr(error)[:300], file=sys.stderr)
        time.sleep(random.uniform(0, 2 * feature.pause))


def run() -> None:
    # A thread ends only by a mistake. That ends the process, which fails the run.
    failures: SimpleQueue[Any] = SimpleQueue()
    threading.excepthook = failures.put
    for feature in pickle.loads(PLAN.read_bytes()):
        threading.Thread(target=work, args=[feature()], daemon=True).start()
    raise failures.get().exc_value


def audit() -> None:
    Guarantee("the members become equal").await_none(list_differences, seconds=60)
    insist(audit_writes)
    insist(audit_metadata)
    for host in MEMBERS:
        insist(partial(validate, host, is_full=True))


{"prepare": prepare, "run": run, "audit": audit}[sys.argv[1]]()
