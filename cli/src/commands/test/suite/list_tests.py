"""A plugin of pytest that writes the command of each collected test into a file, for `listing.rs`."""

from __future__ import annotations

import json
import os
import sys
from typing import Any


def pytest_collection_finish(session: Any) -> None:
    config = session.config
    # Only `python -m` puts the working folder on Python's path.
    program = ["-m", "pytest"] if sys.argv[0].endswith("__main__.py") else [os.path.abspath(sys.argv[0])]
    options = list(config.invocation_params.args)
    options.remove("--collect-only")
    for path in config.option.file_or_dir:
        if path in options:
            options.remove(path)
    options += ["-p", "no:cacheprovider", "--tb=short", "--color=no"]
    # pytest-xdist would start further processes.
    if hasattr(config.option, "numprocesses"):
        options.append("--numprocesses=0")
    # pytest-cov would fail each test for missing the threshold of the whole suite (`--cov-fail-under`).
    if hasattr(config.option, "no_cov"):
        options.append("--no-cov")
    tests = {}
    for item in session.items:
        _, separator, name = item.nodeid.partition("::")
        tests[item.nodeid] = [sys.executable, *program, *options, f"{item.fspath}{separator}{name}"]
    with open(os.path.join(os.path.dirname(__file__), "pytest.json"), "w") as file:
        json.dump(list(tests.items()), file)
