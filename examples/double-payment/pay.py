"""Pays orders while faults strike, and notes each payment that was confirmed."""

import itertools
import os
import random
import time
from http.client import HTTPException

from shop_client import call

COPY = os.environ["SEEDBED_COPY"]


def pay(order: str) -> None:
    request = {"account": f"account-{COPY}", "order": order, "cents": 500}
    while True:
        try:
            call(random.choice(["api-1", "api-2"]), "/pay", request, timeout=0.3)
            return
        except (OSError, HTTPException, ValueError) as error:
            # The outcome is unknown. The service promises that a repetition is harmless.
            print(f"{order}: {error}")
            time.sleep(0.1)


with open("confirmed.txt", "a", buffering=1) as confirmed:
    for number in itertools.count():
        pay(f"order-{COPY}-{number}")
        print(f"order-{COPY}-{number}", file=confirmed)
        time.sleep(0.4)
