"""Several processes use SQLite's features on one file. The argument is the stage: `first`, `run` or `finally`."""

import os
import random
import signal
import sys
import threading
import time

from sqlite_checks import Snapshot, check_copy, check_integrity
from sqlite_library import Refusal
from sqlite_plan import DISK_FAULTS, FEATURES, declare, draw, expect, note_use, uses
from sqlite_schema import connect, create_schema
from sqlite_upkeep import KEPT_BACKUP
from sqlite_worker import ACTIONS, EXCUSED, Worker

# These features shape a whole run. They count as used if the run reaches its last check.
MODES = ["threads", "shared_cache", "without_rowid", "generated"]


def create() -> None:
    # A sweep is inconclusive if runs draw a feature, but none completes it.
    for feature in filter(uses, FEATURES):
        declare(f"{feature} is used")
    db = connect(os.environ["FORMAT"])
    db.run("BEGIN")
    create_schema(db)
    db.run(f"UPDATE head SET digest = {Snapshot(db).digest}", "COMMIT")
    db.close()


def work(name: str) -> None:
    """Checks the file when it starts, and then draws actions for ever."""
    worker = None
    checks = ["integrity", "read"]
    while True:
        try:
            if worker is None or not worker.db.handle:
                worker = Worker(name)
            worker.attempt(checks.pop() if checks else draw(ACTIONS))
        except Refusal as refusal:
            expect("each error has a cause", refusal.code in EXCUSED, True, str(refusal))
            # The rollback itself may have failed.
            if worker and worker.db.handle and worker.db.in_transaction():
                worker.db.close()
        except OSError as error:
            expect("each error has a cause", DISK_FAULTS != "none", True, str(error))
        time.sleep(random.uniform(0, 0.008))


def work_or_exit(name: str) -> None:
    try:
        work(name)
    except Exception as error:
        sys.excepthook(type(error), error, error.__traceback__)
        os._exit(1)


def spawn(number: int) -> int:
    """The parent never opens the file, since a connection must not cross a fork ("How To Corrupt", section 2)."""
    if child := os.fork():
        return child
    if uses("threads"):
        threading.Thread(target=work_or_exit, args=[f"{number}b"]).start()
    work_or_exit(f"{number}a")
    return 0


def supervise() -> None:
    children = [spawn(number) for number in range(int(os.environ["PROCESSES"]))]
    while True:
        time.sleep(random.uniform(0, 0.2))
        if (status := os.waitpid(-1, os.WNOHANG)[1]) != 0:
            sys.exit(f"a worker ended with the code {os.waitstatus_to_exitcode(status)}")
        # Seedbed kills all processes at once. Here the others stay, and must recover the file ("Atomic Commit").
        if uses("kill"):
            number = random.randrange(len(children))
            os.kill(children[number], signal.SIGKILL)
            os.waitpid(children[number], 0)
            children[number] = spawn(number)
            note_use("kill")


def audit() -> None:
    """No fault is left, so no error is excused."""
    worker = Worker("last")
    worker.attempt("read")
    seen = worker.begin("IMMEDIATE")
    check_integrity(worker.db, seen, calm=True)
    worker.commit(seen, seen.digest)
    if os.path.exists(KEPT_BACKUP):
        check_copy(f"file:{KEPT_BACKUP}?immutable=1", 0, calm=True)
    for mode in filter(uses, MODES):
        note_use(mode)


{"first": create, "run": supervise, "finally": audit}[sys.argv[1]]()
