"""Checks that a saved failure of each example stays a test while the example's code changes.

It sweeps an example and shrinks its failure. `replay --expect pass` must then fail after the edits of edits.toml, and
pass after the fix. One edit in ten may hide the bug, rounded up.
"""

import argparse
import json
import math
import shutil
import subprocess
import sys
import tempfile
import time
import tomllib
from dataclasses import dataclass
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
EXAMPLES = HERE.parents[2] / "examples"
PASSED, VIOLATION = 0, 1

Table = dict[str, Any]


@dataclass
class Project:
    """A copy of an example, and its table of edits.toml."""

    seedbed: Path
    folder: Path
    table: Table

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        done = subprocess.run([self.seedbed, *words], cwd=self.folder, capture_output=True, text=True)
        if done.returncode not in (PASSED, VIOLATION):
            sys.exit(f"seedbed {' '.join(words)} exited with {done.returncode}:\n{done.stderr}{done.stdout}")
        return done

    def check_out(self, change: Table | None = None) -> None:
        """Restores the example's files, applies one change, and builds."""
        shutil.copytree(EXAMPLES / self.folder.name, self.folder, dirs_exist_ok=True)
        if change:
            file = self.folder / change["file"]
            text = file.read_text()
            for old, new in change["replace"]:
                if text.count(old) != 1:
                    sys.exit(f"{file.name} must have {old!r} once")
                text = text.replace(old, new)
            file.write_text(text)
        if "build" in self.table:
            subprocess.run(self.table["build"], cwd=self.folder, check=True)

    def save_failure(self, shrink_runs: int) -> None:
        self.check_out()
        with tempfile.TemporaryDirectory(dir=self.folder) as runs:
            # With one job, the failure is that of the lowest seed on every machine.
            self.run("sweep", "scenario.toml", "--seeds", "0..200", "--max-failures", "1", "--jobs", "1", "--out", runs)
            found = [file for file in sorted(Path(runs).glob("*.json")) if self.table["finding"] in signature_in(file)]
            if not found:
                sys.exit(f"the sweep of {self.folder.name} did not find `{self.table['finding']}`")
            self.run("shrink", str(found[0]), "--allow-commands", f"--max-runs={shrink_runs}", "--out", "failure.json")

    def fails_after(self, name: str, change: Table) -> bool:
        started = time.monotonic()
        self.check_out(change)
        done = self.run("replay", "failure.json", "--allow-commands", "--expect", "pass", "--json")
        (replay,) = json.loads(done.stdout)["replays"]
        violation = replay["report"]["verdict"] != "ok" and replay["report"]["verdict"]["violation"]
        # An edit that breaks the application would fail too.
        if violation and self.table["finding"] not in violation["signature"]:
            sys.exit(f"{name} fails in another way:\n{done.stderr}")
        outcome = "passes" if done.returncode == PASSED else "fails"
        runs = replay.get("nearby", {}).get("runs", 0)
        print(f"  {name:<26}{outcome:<7}{runs:>3} nearby runs{time.monotonic() - started:>6.0f} s", flush=True)
        return done.returncode == VIOLATION


def signature_in(replay: Path) -> str:
    return str(json.loads(replay.read_text())["verdict"]["violation"]["signature"])


def check(projects: list[Project], shrink_runs: int) -> bool:
    edits, fixes = [], []
    for project in projects:
        started = time.monotonic()
        failure = project.folder / "failure.json"
        if not failure.exists():
            project.save_failure(shrink_runs)
        print(f"{project.folder.name}: {signature_in(failure)}, in {time.monotonic() - started:.0f} s", flush=True)
        edits += [project.fails_after(name, edit) for name, edit in project.table["edit"].items()]
        fixes.append(project.fails_after("the fix", project.table["fix"]))
    print(f"{edits.count(True)} of {len(edits)} edits still fail, and {fixes.count(False)} of {len(fixes)} fixes pass")
    return edits.count(False) <= math.ceil(len(edits) / 10) and not any(fixes)


def main() -> None:
    tables = tomllib.loads((HERE / "edits.toml").read_text())
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seedbed", type=Path, help="the binary")
    parser.add_argument("example", nargs="?", choices=list(tables), help="all by default")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="work in this folder, and reuse its shrunk failures")
    # The first runs cut the faults and the time. Reaching a minimum takes hundreds more.
    parser.add_argument("--shrink-runs", type=int, default=60, metavar="N", help="the effort of shrinking")
    arguments = parser.parse_args()
    names = [arguments.example] if arguments.example else list(tables)
    with tempfile.TemporaryDirectory() as scratch:
        root = Path(arguments.keep or scratch).resolve()
        projects = [Project(arguments.seedbed.resolve(), root / name, tables[name]) for name in names]
        holds = check(projects, arguments.shrink_runs)
    sys.exit(0 if holds else 1)


if __name__ == "__main__":
    main()
