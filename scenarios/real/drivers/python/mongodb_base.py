"""What the features of MongoDB's test share: connections, assertions, and writes whose outcome is certain."""

import os
import random
import re
import time
from collections.abc import Callable
from functools import cache
from typing import Any

from bson import Int64  # type: ignore[import]
from pymongo import MongoClient, ReadPreference  # type: ignore[import]
from pymongo.errors import PyMongoError  # type: ignore[import]
from pymongo.read_concern import ReadConcern  # type: ignore[import]

from guarantees import Guarantee

Document = dict[str, Any]

ROUTERS = os.environ.get("ROUTERS", "").split()
HOSTS = os.environ["MEMBERS"].split()
TIMEOUTS = {"serverSelectionTimeoutMS": 1000, "connectTimeoutMS": 1000, "socketTimeoutMS": 3000}
CLIENT = MongoClient(ROUTERS or HOSTS, w="majority", readConcernLevel="majority", **TIMEOUTS)
MEMBERS = {host: MongoClient(host, directConnection=True, **TIMEOUTS) for host in HOSTS}
DB = CLIENT.shelf
MAJORITY = {"w": "majority"}
DUPLICATE_KEY, NO_SUCH_TRANSACTION = 11000, 251
guarantee = cache(Guarantee)


def expect(promise: str, found: object, expected: object, **context: object) -> None:
    facts = {} if found == expected else {"found": found, "expected": expected, **context}
    # Long texts would bury the difference.
    details = {name: re.sub("[0-9a-f]{40,}", "...", repr(fact)) for name, fact in facts.items()}
    guarantee(promise).check(not facts, **details)


def insist(request: Callable[[], Any]) -> Any:
    while True:
        try:
            return request()
        except PyMongoError:
            time.sleep(0.2)


VERSION = insist(CLIENT.server_info)["versionArray"]


def command(request: Document, session: Any = None) -> Any:
    """Raises also those errors that a reply only lists."""
    reply = DB.command(request, session=session)
    errors = reply.get("writeErrors", [])
    if errors or "writeConcernError" in reply:
        # Only one session inserts each `_id`. So a clash means that a write took effect twice.
        expect("no write is repeated", [it for it in errors if it["code"] == DUPLICATE_KEY], [])
        raise PyMongoError(str(reply))
    return reply


class Feature:
    """The methods that `actions` names run in random order, in one thread."""

    name = ""
    actions: list[str] = []
    pause = 0.3

    def __init__(self) -> None:
        self.session = CLIENT.start_session(causal_consistency=True)
        # The driver repeats a write only once. So this session numbers its writes itself.
        self.write_session = CLIENT.start_session()
        self.write_number = 1 << 32

    def prepare(self) -> None:
        """Runs once, before the faults."""

    def anywhere(self, name: str = "") -> Any:
        """Any member shows a session its own writes ("Causal Consistency and Read and Write Concerns")."""
        # A migration may take documents from under a query on a secondary (`orphanCleanupDelaySecs`).
        choices = [ReadPreference.PRIMARY] + ([] if ROUTERS else [ReadPreference.SECONDARY_PREFERRED])
        return DB.get_collection(name or self.name, read_preference=random.choice(choices))

    def write_once(self, request: Document) -> Any:
        """A write takes effect once, however often it is sent ("Retryable Writes")."""
        self.write_number += 1
        request = {**request, "txnNumber": Int64(self.write_number), "writeConcern": MAJORITY}
        for _ in range(random.choice([1, 1, 1, 2])):
            reply = insist(lambda: command(request, self.write_session))
        self.session.advance_operation_time(reply["operationTime"])
        return reply

    def transact(self, body: Callable[[], object]) -> None:
        """Returns if the transaction has committed, and raises if it never will ("Transactions", "Drivers API")."""
        self.session.start_transaction(ReadConcern("snapshot"))
        try:
            body()
        except PyMongoError:
            self.session.abort_transaction()
            raise
        while True:
            try:
                self.session.commit_transaction()
                return
            except PyMongoError as error:
                is_gone = getattr(error, "code", None) == NO_SUCH_TRANSACTION
                if is_gone and error.has_error_label("TransientTransactionError"):
                    raise
                time.sleep(0.2)
