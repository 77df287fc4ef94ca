"""Saves a snapshot under load, and starts a new cluster from it (etcd's manual, "Disaster recovery")."""

import os
import random
import shutil
import subprocess
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from etcd_gateway import ALL_KEYS, ask, revision_of
from etcd_history import History, expect, state_of
from guarantees import Guarantee

USABLE = Guarantee("a saved snapshot passes its checks and starts")
RECENT = Guarantee("a snapshot has all that its member had served")
RESTORED = Guarantee("a restored cluster has the keys of one revision")

# The restored member runs on the test's own machine.
HOST = "127.0.0.1"
URL = f"http://{HOST}:2379"
# etcdutl takes over the work on files from etcdctl.
UTILITY = shutil.which("etcdutl", path=os.path.dirname(os.path.realpath(shutil.which("etcd") or ""))) or "etcdctl"


def run(*command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, capture_output=True, text=True)


def read_restored(folder: str) -> Any:
    """Reads at once, before a restored lease can expire."""
    command = ["etcd", "--data-dir", folder, "--listen-client-urls", URL, "--advertise-client-urls", URL]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            for _ in range(50):
                time.sleep(0.1)
                with suppress(OSError):
                    return ask(HOST, "kv/range", **ALL_KEYS)
        finally:
            server.kill()
    return None


def restore(member: str, history: History) -> None:
    # The store needs time to fill.
    time.sleep(random.uniform(1, 9))
    served = revision_of(ask(member, "kv/range", count_only=True, **ALL_KEYS))
    with tempfile.TemporaryDirectory() as folder:
        file, data = str(Path(folder, "backup")), str(Path(folder, "restored"))
        environment = f"ETCDCTL_ENDPOINTS={member}:2379"
        if run("env", environment, "etcdctl", "--command-timeout=2s", "snapshot", "save", file).returncode:
            return
        for arguments in (["status", file], ["restore", file, "--data-dir", data]):
            result = run(UTILITY, "snapshot", *arguments)
            USABLE.check(result.returncode == 0, member=member, step=arguments[0], error=result.stderr[-500:])
        answer = read_restored(data)
    USABLE.check(answer is not None, member=member, step="start")
    if answer:
        revision = revision_of(answer)
        RECENT.check(revision >= served, member=member, revision=revision, served=served)
        history.later(lambda: expect(RESTORED, state_of(answer), history.state(revision), member=member, at=revision))
