"""Reads the documents in many ways, and compares each result with the model."""

import random
from collections import Counter
from collections.abc import Callable
from operator import itemgetter
from typing import Any

from pymongo.read_concern import ReadConcern  # type: ignore[import]

from mongodb_base import DB, ROUTERS, VERSION, Document, expect, insist
from mongodb_writes import Model, Writes, filter_of

Query = tuple[Document, Callable[[Document], bool]]


def values(document: Document, field: str) -> list[Any]:
    value = document.get(field)
    return value if isinstance(value, list) else [value]


def draw_query(depth: int = 2) -> Query:
    """Returns a filter and its meaning ("Query Documents", "Query an Array", "Query for Null or Missing Fields")."""
    if depth and random.random() < 0.5:
        (left, is_left), (right, is_right) = draw_query(depth - 1), draw_query(depth - 1)
        operator, matches = random.choice([("$and", {2}), ("$or", {1, 2}), ("$nor", {0})])
        return {operator: [left, right]}, lambda it: is_left(it) + is_right(it) in matches
    field = random.choice(["score", "tags", "region", "count"])
    number = random.randrange(10)
    conditions: list[tuple[Document, Callable[[list[Any]], bool]]] = [
        ({"$eq": number}, lambda found: number in found),
        ({"$ne": number}, lambda found: number not in found),
        ({"$in": [number, None]}, lambda found: number in found or None in found),
        ({"$gte": number}, lambda found: any(it is not None and it >= number for it in found)),
        ({"$lt": number}, lambda found: any(it is not None and it < number for it in found)),
    ]
    condition, holds = random.choice(conditions)
    return {field: condition}, lambda it: holds(values(it, field))


class Documents(Writes):
    pause = 0.04
    actions = ["retryable_write"] * 3 + ["find", "find", "aggregate", "read_linearizably", "watch"]
    actions += ["transaction"] * 2 if VERSION >= [4, 2] or not ROUTERS else []
    actions += ["read_snapshot"] if VERSION >= [5] else []
    snapshots: list[tuple[Any, Model]] = []
    position = {"start_at_operation_time": insist(lambda: DB.command("ping"))["operationTime"]}

    def find(self) -> None:
        """Neither indexes nor views nor shards change a result ("Indexes", "Views", "Sharding")."""
        query, holds = draw_query()
        field, limit = random.choice(["region", "count", "stamp"]), random.choice([3, 1000])
        cursor = self.anywhere(random.choice([self.name, self.name, "view"])).find(query, session=self.session)
        found = list(cursor.sort([(field, 1), ("_id", 1)]).limit(limit).batch_size(random.choice([20, 1000])))
        expected = sorted(filter(holds, self.model.values()), key=itemgetter(field, "_id"))[:limit]
        expect("a query finds what the model has", found, expected, query=query, sort=field)

    def aggregate(self) -> None:
        query, holds = draw_query()
        pipeline = [{"$match": query}, {"$unwind": "$tags"}, {"$sortByCount": "$tags"}]
        found = {it["_id"]: it["count"] for it in self.anywhere().aggregate(pipeline, session=self.session)}
        tags = [tag for it in filter(holds, self.model.values()) for tag in values(it, "tags") if tag is not None]
        expect("a pipeline counts each document once", found, dict(Counter(tags)), query=query)

    def read_linearizably(self) -> None:
        """It needs no session to see each acknowledged write ('Read Concern "linearizable"')."""
        collection = DB.get_collection(self.name, read_concern=ReadConcern("linearizable"))
        for latest in sorted(self.model.values(), key=itemgetter("stamp"))[-1:]:
            expect("a linearizable read is fresh", collection.find_one(filter_of(latest), max_time_ms=2000), latest)

    def read_snapshot(self) -> None:
        """A point in time always shows the same data ('Read Concern "snapshot"')."""
        concern, model = {"afterClusterTime": self.session.operation_time}, self.model
        if self.snapshots and random.random() < 0.6:
            moment, model = random.choice(self.snapshots)
            concern = {"atClusterTime": moment}
        elif not model:
            return
        query, holds = draw_query()
        request = {"find": self.name, "filter": query, "projection": {"stamp": 1}, "batchSize": 100000}
        request["readConcern"] = {"level": "snapshot", **concern}
        cursor = DB.command(request, read_preference=self.anywhere().read_preference)["cursor"]
        found = sorted(it["stamp"] for it in cursor["firstBatch"])
        expected = sorted(it["stamp"] for it in model.values() if holds(it))
        expect("a snapshot never changes", found, expected, request=request)
        self.snapshots.append((cursor["atClusterTime"], model))

    def watch(self) -> None:
        """A resumed stream has each committed change once, in order ("Change Streams")."""
        images = "whenAvailable" if VERSION >= [6] else None
        with self.anywhere().watch(full_document=images, max_await_time_ms=20, **self.position) as stream:
            for _ in range(random.choice([5, 500])):
                event = stream.try_next()
                if event:
                    self.check_event(event)
                if stream.resume_token:
                    self.position = {"resume_after": stream.resume_token}
                if not event:
                    return

    def check_event(self, event: Document) -> None:
        document = event.get("fullDocument")
        fields = document or event.get("updateDescription", {}).get("updatedFields", {})
        name = event["documentKey"]["_id"], fields.get("stamp")
        due = self.owed[0] if self.owed else {}
        # A document that moves to another shard is deleted and inserted.
        if ROUTERS and event["operationType"] == "delete" and name not in due:
            return
        expect("a change stream has each change once", name in due, True, event=name, due=list(due))
        expected = due.pop(name, None)
        if document and expected:
            expect("a change event has the new document", document, expected)
        if self.owed and not due:
            del self.owed[0]
