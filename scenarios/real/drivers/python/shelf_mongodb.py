"""A client of a replica set or a router, with transactions on lists. Usage: `WRITE_CONCERN ADDRESS...`."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager

from pymongo import MongoClient, WriteConcern  # type: ignore[import]
from pymongo.errors import PyMongoError  # type: ignore[import]
from pymongo.read_concern import ReadConcern  # type: ignore[import]

from list_store import Aborted, ListSession, serve

COPIES, *ADDRESSES = sys.argv[1:]
WRITE_CONCERN = WriteConcern(int(COPIES) if COPIES.isdigit() else COPIES)
TIMEOUT_MS = 1000
# The driver finds the primary itself.
CLIENT = MongoClient(
    ADDRESSES,
    serverSelectionTimeoutMS=TIMEOUT_MS,
    connectTimeoutMS=TIMEOUT_MS,
    socketTimeoutMS=TIMEOUT_MS,
)
LISTS = CLIENT.shelf.lists


@contextmanager
def translated_errors() -> Iterator[None]:
    try:
        yield
    except PyMongoError as error:
        # This label allows a repeat of the whole transaction (its manual, "Transaction Error Handling").
        if error.has_error_label("TransientTransactionError"):
            raise Aborted(type(error).__name__) from error
        raise OSError(type(error).__name__) from error


class MongoDb(ListSession):
    def __init__(self, _: str) -> None:
        self.session = CLIENT.start_session()

    def begin(self, is_read_only: bool) -> None:
        if self.session.in_transaction:
            self.session.abort_transaction()
        self.session.start_transaction(ReadConcern("snapshot"), WRITE_CONCERN)

    def read(self, key: int) -> list[int]:
        with translated_errors():
            document = LISTS.find_one({"_id": key}, session=self.session)
        return list(document["elements"]) if document else []

    def append(self, key: int, element: int) -> None:
        with translated_errors():
            LISTS.update_one({"_id": key}, {"$push": {"elements": element}}, upsert=True, session=self.session)

    def commit(self) -> None:
        with translated_errors():
            self.session.commit_transaction()


serve(MongoDb, ADDRESSES)
