"""Small features, each with a collection of its own."""

import random
import time
from datetime import datetime, timedelta
from operator import itemgetter
from typing import Any

from pymongo import WriteConcern  # type: ignore[import]

from mongodb_base import CLIENT, DB, MAJORITY, VERSION, Document, Feature, expect

PAST, FUTURE = datetime(2001, 1, 1), datetime(2100, 1, 1)


class Tickets(Feature):
    """Two threads share this state. An update of one document is atomic ("Atomicity and Transactions")."""

    actions = ["draw_ticket"]
    requests: list[None] = []
    issued = [0]

    def prepare(self) -> None:
        DB.tickets.update_one({"_id": 0}, {"$set": {"last": 0}}, upsert=True)

    def draw_ticket(self) -> None:
        least = max(self.issued) + 1
        self.requests.append(None)
        request = {"findAndModify": "tickets", "query": {"_id": 0}, "update": {"$inc": {"last": 1}}, "new": True}
        ticket = self.write_once(request)["value"]["last"]
        is_next = least <= ticket <= len(self.requests) and ticket not in self.issued
        self.issued.append(ticket)
        expect("tickets are unique and have no gaps", is_next, True, ticket=ticket, least=least)


class Capped(Feature):
    """It keeps the order of insertion, and drops only the oldest ("Capped Collections")."""

    name = "capped"
    actions = ["append_capped"]
    last = 0

    def prepare(self) -> None:
        DB.command("create", self.name, capped=True, size=4096, max=random.choice([5, 1000]), writeConcern=MAJORITY)

    def append_capped(self) -> None:
        self.last += 1
        self.write_once({"insert": self.name, "documents": [{"_id": self.last, "text": "x" * random.randrange(600)}]})
        found = [it["_id"] for it in self.anywhere().find(session=self.session)]
        expect("a capped collection has the newest", found, list(range(1, self.last + 1))[-len(found):])


class Expiry(Feature):
    """Only expired documents vanish ("TTL Indexes")."""

    name = "expiring"
    actions = ["renew_or_expire"]
    dates: dict[int, datetime] = {}

    def prepare(self) -> None:
        DB[self.name].create_index("expires", expireAfterSeconds=0)

    def renew_or_expire(self) -> None:
        dates = {key: random.choice([PAST, FUTURE]) for key in random.sample(range(20), 4)}
        updates = [{"q": {"_id": key}, "u": {"$set": {"expires": it}}, "upsert": True} for key, it in dates.items()]
        self.write_once({"update": self.name, "updates": updates})
        self.dates.update(dates)
        found = {it["_id"] for it in self.anywhere().find(session=self.session) if it["expires"] == FUTURE}
        expect("only expired documents vanish", found, {key for key, it in self.dates.items() if it == FUTURE})


class Series(Feature):
    """Buckets do not change what a query finds ("Time Series")."""

    name = "series"
    actions = ["measure"] if VERSION >= [5] else []
    points: list[Document] = []

    def prepare(self) -> None:
        DB.command("create", self.name, timeseries={"timeField": "time", "metaField": "sensor"}, writeConcern=MAJORITY)

    def measure(self) -> None:
        points = [
            {"_id": len(self.points) + index, "time": PAST + timedelta(seconds=random.randrange(9000)),
             "sensor": random.randrange(3), "value": random.choice([random.randrange(-99, 99), random.random()])}
            for index in range(random.choice([1, 12]))
        ]
        self.write_once({"insert": self.name, "documents": points, "ordered": random.random() < 0.5})
        self.points += points
        field = random.choice(["time", "sensor", "value"])
        bound = random.choice(self.points)[field]
        found = self.anywhere().find({field: {"$gte": bound}}, session=self.session)
        expected = [it for it in self.points if it[field] >= bound]
        expect("a time series has each point once", sorted(found, key=itemgetter("_id")), expected, field=field)


class Catalog(Feature):
    """Each round has a new database. So a late request of a failed round disturbs no other."""

    actions = ["build_unique_index", "copy_and_rename"]
    pause = 0.5
    database = CLIENT.round0

    def build_unique_index(self) -> None:
        """A build succeeds only without duplicates, and then excludes them ("Index Builds", "Unique Indexes")."""
        keys = self.start_round().keys
        keys.create_index("key", unique=True, background=True, session=self.session)
        time.sleep(0.5)
        found: list[int] = []
        self.transact(lambda: found.extend(it["key"] for it in keys.find(session=self.session)))
        expect("a unique index has no duplicates", len(set(found)), 8, keys=found)
        CLIENT.drop_database(keys.database.name)

    def copy_and_rename(self) -> None:
        """Both commands replace their target as a whole (`$out`, `renameCollection`)."""
        database = self.start_round()
        database.keys.aggregate([{"$project": {"_id": 1}}, {"$out": "copy"}], session=self.session)
        database.copy.rename("keys", dropTarget=True, session=self.session)
        found = sorted(it["_id"] for it in database.keys.find(session=self.session))
        expect("a renamed copy is whole", (found, database.copy.find_one(session=self.session)), ([*range(8)], None))
        database.keys.drop(session=self.session)
        expect("a dropped collection is empty", database.keys.find_one(session=self.session), None)

    def start_round(self) -> Any:
        database = Catalog.database = CLIENT[f"round{random.getrandbits(32)}"]
        database.keys.insert_many(({"_id": key, "key": key} for key in range(8)), session=self.session)
        return database


class UnsafeWrites(Feature):
    """These writes race with the catalog's commands. They may be rolled back, which must leave the members equal."""

    actions = ["write_unsafely"]

    def write_unsafely(self) -> None:
        keys = Catalog.database.get_collection("keys", write_concern=WriteConcern(1))
        # Only the catalog may create a round's collection.
        may_insert = keys.database.name == "round0"
        keys.update_one({"_id": random.randrange(8)}, {"$set": {"key": random.randrange(24)}}, upsert=may_insert)
