"""Tests etcd's features, until it is killed. Usage: `SPARE MEMBER...`."""

import os
import random
import sys
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from threading import Thread

import etcd_access
import etcd_backups
import etcd_keys
import etcd_locks
import etcd_owners
import etcd_range_watches
import etcd_upkeep
from etcd_gateway import ROOT
from etcd_history import History
from etcd_leases import hold
from etcd_watches import Ledger, Watch, write

SPARE, *MEMBERS = sys.argv[1:]
LEASES = random.choice([1, 2])
SHARE_OF_FEATURES = float(os.environ["SHARE_OF_FEATURES"])


def repeat(step: Callable[[str], None], members: list[str], pause: float) -> None:
    while True:
        try:
            step(random.choice(members))
        except ConnectionError:
            ledger.last_outage = time.monotonic()
        except OSError:
            pass
        except Exception:
            # The end of one thread would go unnoticed.
            traceback.print_exc()
            os._exit(1)
        time.sleep(random.expovariate(1 / pause))


def watch(member: str) -> None:
    Watch(member, ledger).follow(random.choice([0.3, 1, 8]))


def visit_spare(member: str, history: History) -> None:
    """A new member gets all its data from a snapshot. It is often absent, and that is no outage."""
    with suppress(OSError):
        random.choice([etcd_keys.read, etcd_upkeep.compare_hash, etcd_range_watches.follow])(SPARE, history)


def start(step: Callable[[str, History], None], pause: float, threads: int = 1, needed: bool = False) -> None:
    """Each run uses a random part of the features."""
    if needed or random.random() < SHARE_OF_FEATURES:
        for _ in range(threads):
            Thread(target=repeat, args=[partial(step, history=history), MEMBERS, pause]).start()


ledger = Ledger()
history = History(ledger)
start(lambda member, history: history.record(member), 0.05, needed=True)
start(lambda member, history: history.judge(), 0.3, needed=True)
start(etcd_keys.change, 0.2, threads=2)
start(etcd_keys.read, 0.15)
start(etcd_range_watches.follow, 0.3)
start(etcd_owners.use_leases, 0.12)
start(etcd_locks.contend, 0.7, threads=3)
start(etcd_access.administer, 0.2, needed=bool(ROOT))
start(etcd_upkeep.compact, 0.8)
start(etcd_upkeep.defragment, 1)
start(etcd_upkeep.compare_hash, 0.3)
start(etcd_upkeep.tend_alarms, 0.5)
start(etcd_backups.restore, 20)
start(visit_spare, 0.4)
for watched in MEMBERS:
    Thread(target=repeat, args=[watch, [watched], 0.2]).start()
for _ in range(LEASES):
    Thread(target=repeat, args=[lambda member: hold(member, MEMBERS), MEMBERS, 0.2]).start()
repeat(lambda member: write(member, ledger), MEMBERS, 0.08)
