"""A key-value server on PySyncObj. It answers lines of JSON. Reads go through the log.

Usage: `SETTINGS ADDRESS OTHER...`. The settings are arguments of `SyncObjConf`, in JSON.
The signal USR1 makes a leader hand over its role.
"""

import json
import os
import signal
import sys
from threading import Event, Thread
from zlib import crc32

from pysyncobj import SyncObj, SyncObjConf, SyncObjException, replicated  # type: ignore[import]

from pysyncobj_watch import WatchedTransport, log_end, say

# `_RAFT_STATE` in syncobj.py.
LEADER = 2


def report(call: str, **arguments: int) -> None:
    """Tells Seedbed's monitors (docs/guides/properties.md)."""
    say(json.dumps({"seedbed": call, **arguments}))


class Pairs(SyncObj):  # type: ignore[misc]
    def __init__(self, settings: dict[str, float], address: str, others: list[str]) -> None:
        configuration = SyncObjConf(
            journalFile="journal",
            fullDumpFile="snapshot",
            # The library's own thread would start before `pairs` exists, and would hide each exception in its log.
            autoTick=False,
            commandsWaitLeader=False,
            onStateChanged=self.report_role,
            **settings,
        )
        peers = [f"{other}:7000" for other in others]
        super().__init__(f"{address}:7000", peers, configuration, transportClass=WatchedTransport)
        self.pairs: dict[str, str] = {}
        self.checksum = 0

    def report_role(self, _: int, role: int) -> None:
        report("lead" if role == LEADER else "follow", term=self.raftCurrentTerm)

    @replicated  # type: ignore[misc]
    def apply(self, key: str, value: str | None) -> str | None:
        if value is not None:
            self.pairs[key] = value
            self.checksum = crc32(f"{key}={value}".encode(), self.checksum)
            report("applied", index=self.raftLastApplied + 1, state=self.checksum)
        return self.pairs.get(key)

    def recover(self) -> None:
        """The first tick loads the snapshot. The journal's later entries must stay (Raft, figure 2)."""
        journal_end = log_end(self)
        self.doTick()
        if log_end(self) < journal_end:
            say(f"the start has dropped entries of the journal: {log_end(self) + 1} to {journal_end}")


def serve(pairs: Pairs) -> None:
    for line in sys.stdin:
        request = json.loads(line)
        try:
            answer = {"type": "ok", "value": pairs.apply(request["key"], request["value"], sync=True, timeout=0.4)}
        except SyncObjException as error:
            answer = {"type": "info", "error": f"error {error.errorCode}"}
        print(json.dumps(answer), flush=True)


transfer = Event()
signal.signal(signal.SIGUSR1, lambda *_: transfer.set())
with open("/tmp/pid", "w") as file:
    file.write(str(os.getpid()))

node = Pairs(json.loads(sys.argv[1]), sys.argv[2], sys.argv[3:])
node.recover()
server = Thread(target=serve, args=[node], daemon=True)
server.start()
while server.is_alive():
    node.doTick(0.03)
    # Version 0.3.15 has no transfers yet.
    if transfer.is_set() and hasattr(node, "transferLeadership"):
        transfer.clear()
        node.transferLeadership()
