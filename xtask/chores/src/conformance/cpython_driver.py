"""Runs tests of one of CPython's modules, each in a child of its own.

Usage: cpython_driver.py MODULE [TEST...]. Without a TEST, all run that are not left out.
The output of each test lies between two records, which cpython.rs reads.
"""

import enum
import importlib
import json
import os
import re
import select
import signal
import socket
import sys
import traceback
import unittest
import warnings
from collections.abc import Iterator
from typing import NoReturn

RECORD_PREFIX = "@conformance "
TEST_SECONDS_MAX = 45

# A network namespace does not confine all of these. A test skips itself if it misses their constants.
UNCONFINED = re.compile(r"^[AP]F_(ALG|BLUETOOTH|CAN|QIPCRTR|RDS|TIPC)|SCTP|UDPLITE|VM_SOCKETS|VSOCK")

# Parts of the names of tests that never run.
LEFT_OUT = (
    # These address other hosts, or look up their names.
    "HostnameRes", "InterpreterCrash", "VSOCK", "getfqdn", "host_resolution", "idna", "testSockName",
    "test_getnameinfo",
    # These concern the whole machine.
    "sethostname", "testNoArgFunctions",
    # These take long.
    "LargeMmap", "StressTest", "above_fd_setsize", "itimer_prof", "itimer_virtual",
)


class Outcome(enum.Enum):
    PASSED = b"p"
    SKIPPED = b"s"
    FAILED = b"f"


def say(text: str) -> None:
    """Bypasses sys.stdout, which a test may have replaced."""
    data = f"{text}\n".encode(errors="backslashreplace")
    while data:
        data = data[os.write(1, data):]


def record(kind: str, value: str) -> None:
    # The test may have left its last line open.
    say("\n" + RECORD_PREFIX + json.dumps({kind: value}))


def cases(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for member in suite:
        if isinstance(member, unittest.TestSuite):
            yield from cases(member)
        else:
            yield member


def load(module: str) -> dict[str, unittest.TestCase]:
    for name in filter(UNCONFINED.search, dir(socket)):
        delattr(socket, name)
    support = importlib.import_module("test.support")
    # No resource is granted, so tests that need the internet skip themselves.
    setattr(support, "use_resources", [])
    setattr(support, "verbose", 0)
    suite = unittest.defaultTestLoader.loadTestsFromModule(importlib.import_module(f"test.{module}"))
    return {case.id(): case for case in cases(suite) if not any(part in case.id() for part in LEFT_OUT)}


def judge(case: unittest.TestCase) -> Outcome:
    result = unittest.TestResult()
    # Only a suite sets up the test's class and module.
    unittest.TestSuite([case]).run(result)
    for _, trace in result.errors + result.failures:
        say(trace)
    if not result.wasSuccessful():
        return Outcome.FAILED
    for _, reason in result.skipped:
        say(f"skipped: {reason}")
    return Outcome.SKIPPED if result.skipped else Outcome.PASSED


def be_child(case: unittest.TestCase, folder: str, report: int) -> NoReturn:
    child = os.getpid()
    try:
        os.mkdir(folder)
        os.chdir(folder)
        os.environ["TMPDIR"] = folder
        setattr(importlib.import_module("tempfile"), "tempdir", None)
        outcome = judge(case)
        # A process that the test has forked may return here too.
        if os.getpid() == child:
            os.write(report, outcome.value)
    except BaseException:
        say(traceback.format_exc())
    finally:
        os._exit(0)


def run_in_child(case: unittest.TestCase, folder: str) -> Outcome:
    reader, writer = os.pipe()
    child = os.fork()
    if child == 0:
        be_child(case, folder, writer)
    os.close(writer)
    is_ready = bool(select.select([reader], [], [], TEST_SECONDS_MAX)[0])
    report = os.read(reader, 1) if is_ready else b""
    os.close(reader)
    os.kill(child, signal.SIGKILL)
    _, status = os.waitpid(child, 0)
    if report:
        return Outcome(report)
    say(f"died with wait status {status}" if is_ready else f"no result after {TEST_SECONDS_MAX} s")
    return Outcome.FAILED


def main() -> None:
    module, *names = sys.argv[1:]
    warnings.simplefilter("ignore")
    tests = load(module)
    for number, name in enumerate(names or tests):
        record("begin", name)
        if name in tests:
            outcome = run_in_child(tests[name], os.path.abspath(str(number)))
        else:
            say("the module does not define this test here")
            outcome = Outcome.SKIPPED
        record("end", outcome.name.lower())


if __name__ == "__main__":
    main()
