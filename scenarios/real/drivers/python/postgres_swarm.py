"""What a seed uses, and what it has reached. The scenario supplies the SQL, and explains its form."""

import functools
import os
import random
import re
from collections.abc import Iterable
from pathlib import Path

from guarantees import Situation

DRAW = int(os.environ["DRAW"])
BLOCKS = re.sub(r"(?m)^--.*\n", "", Path("/tmp/features.sql").read_text()).strip().split("\n\n")
SQL = {title.strip("[]"): items for title, *items in (re.sub(r"\n +", " ", block).split("\n") for block in BLOCKS)}


def chosen(topic: str, choices: Iterable[str], count: int) -> list[str]:
    """Returns the seed's subset. All processes of a run get the same one."""
    return random.Random(f"{DRAW} {topic}").sample(list(choices), count)


@functools.cache
def reach(name: str) -> None:
    Situation(name).check(True)


INDEXES = dict(item.split(" => ") for item in SQL["indexes"] + SQL["costly indexes"] * (DRAW % 8 == 0))
USED_INDEXES = chosen("indexes", INDEXES, 4)
LAYOUT = chosen("layout", ["plain", "partitioned"], 1)[0]
LEAVES = ["items"] if LAYOUT == "plain" else ["items_0", "items_1"]
RULE_NAMES = [title.removeprefix("rule ") for title in SQL if title.startswith("rule ")]
OTHERS = ["rebuilds", "plans", "notifications", "vacuums", "changes"]
# Copies cost the most, so a seed makes at most one kind. Each needs a level of the log ("Write Ahead Log").
COPIES = {"minimal": ["dump"], "replica": ["dump", "backup"], "logical": ["subscription"] * 4 + ["backup"]}
COPY = chosen("copy", COPIES[os.environ["WAL"].split()[0]] + ["none"] * 3, 1)
DRAWN = chosen("rules", RULE_NAMES, 3) + chosen("others", OTHERS, 3) + COPY
FEATURES = DRAWN if os.environ["FEATURES"] == "drawn" else os.environ["FEATURES"].split(",")
