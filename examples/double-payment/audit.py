"""Runs after the faults have healed."""

from pathlib import Path

from shop_client import call

charged = call("api", "/orders")
confirmed = Path("confirmed.txt").read_text().split()

twice = sorted({order for order in charged if charged.count(order) > 1})
assert not twice, f"charged twice: {twice}"

# An order without a confirmation may be charged or not.
lost = sorted(set(confirmed) - set(charged))
assert not lost, f"confirmed but never charged: {lost}"
