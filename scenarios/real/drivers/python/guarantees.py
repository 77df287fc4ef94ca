"""Reports assertions to Seedbed, as records of Antithesis's SDKs (`docs/guides/own-tests.md`, "Assertions")."""

import json
import os
import time
from collections.abc import Callable, Collection

RECORDS = os.open(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"], os.O_WRONLY | os.O_APPEND | os.O_CREAT)


class Guarantee:
    """A run fails if a check of it is false. A sweep is inconclusive if no run checks it."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.report(hit=False, condition=False)

    def check(self, holds: bool, **details: object) -> None:
        self.report(hit=True, condition=holds, details=details)

    def await_none(self, list_missing: Callable[[], Collection[str]], seconds: int) -> None:
        """Checks that nothing is missing within this time."""
        deadline = time.monotonic() + seconds
        pause = 0.5
        while (missing := list_missing()) and time.monotonic() < deadline:
            time.sleep(pause)
            pause *= 1.3
        self.check(not missing, missing=sorted(missing))

    def report(self, **fields: object) -> None:
        record = {"id": self.name, "assert_type": "always", "must_hit": True, **fields}
        os.write(RECORDS, json.dumps({"antithesis_assert": record}).encode() + b"\n")


class Situation(Guarantee):
    """A sweep is inconclusive if no check of it is ever true. A false one fails no run."""

    def report(self, **fields: object) -> None:
        super().report(assert_type="sometimes", **fields)
