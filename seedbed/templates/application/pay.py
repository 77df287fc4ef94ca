"""Pays orders while faults strike. Seedbed kills it when they end."""

import itertools
import time
from http.client import HTTPException
from urllib.request import Request, urlopen

ATTEMPTS = 3


def note(file: str, order: str) -> None:
    with open(file, "a") as notes:
        print(order, file=notes)


for number in itertools.count():
    order = f"order-{number}"
    note("tried.txt", order)
    for _ in range(ATTEMPTS):
        time.sleep(0.2)
        try:
            urlopen(Request(f"http://api:8000/{order}", method="PUT"), timeout=1).close()
        except (OSError, HTTPException) as error:
            # This is no bug, and the outcome is unknown. The order may be charged now, later or never.
            print(f"{order}: {error}")
        else:
            note("confirmed.txt", order)
            break
