"""Runs after the faults have healed. Each assertion states one promise."""

import json
from pathlib import Path
from urllib.request import urlopen


def noted(file: str) -> set[str]:
    path = Path(file)
    return set(path.read_text().split()) if path.exists() else set()


charged = json.load(urlopen("http://api:8000/", timeout=10))

twice = sorted({order for order in charged if charged.count(order) > 1})
assert not twice, f"charged twice: {twice}"

lost = sorted(noted("confirmed.txt") - set(charged))
assert not lost, f"confirmed but never charged: {lost}"

# An order that was only tried may be charged or not.
invented = sorted(set(charged) - noted("tried.txt"))
assert not invented, f"charged but never ordered: {invented}"
