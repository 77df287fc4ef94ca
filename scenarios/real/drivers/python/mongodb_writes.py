"""Writes documents in many ways. The collection has one writer, so a dictionary is its exact model."""

import os
import pickle
import random
from typing import Any

from pymongo.errors import PyMongoError  # type: ignore[import]

from mongodb_base import DB, MAJORITY, VERSION, Document, Feature, command, expect

Model = dict[int, Document]
# An event is named by a document's `_id` and its new stamp. A deletion has neither a stamp nor a document.
Events = dict[tuple[int, int | None], Document | None]
OUTCOMES = "outcomes.pickle"


def draw_fields() -> Document:
    tags = random.sample(range(10), random.randrange(4)) if random.random() < 0.2 else random.randrange(10)
    text = random.randbytes(random.choice([2, 2, 300, 6000])).hex()
    fields = {"text": text, "score": random.choice([None, *range(10), 2.0, 4.5]), "tags": tags}
    return {name: value for name, value in fields.items() if random.random() < 0.7}


def filter_of(document: Document) -> Document:
    """A filter that has each possible shard key."""
    return {"_id": document["_id"], "region": document["region"]}


class Writes(Feature):
    name = "documents"
    model: Model = {}
    stamp = 0
    # The events of each commit that the change stream has yet to show.
    owed: list[Events] = []

    def prepare(self) -> None:
        options: Document = {"writeConcern": MAJORITY}
        if VERSION >= [6]:
            options["changeStreamPreAndPostImages"] = {"enabled": random.random() < 0.5}
            if random.random() < 0.3:
                options["clusteredIndex"] = {"key": {"_id": 1}, "unique": True}
        DB.command("create", self.name, **options)
        DB.command("create", "view", viewOn=self.name, pipeline=[], writeConcern=MAJORITY)

    def begin(self) -> None:
        self.draft = dict(self.model)
        self.events: Events = {}

    def put(self, document: Document) -> Document:
        self.stamp += 1
        document = {"_id": self.stamp, **document, "stamp": self.stamp}
        self.draft[document["_id"]] = document
        self.events[document["_id"], self.stamp] = document
        return document

    def draw_update(self, old: Document) -> Document:
        fields = draw_fields()
        if random.random() < 0.2:
            return self.put({**filter_of(old), "count": 0, **fields})
        kept = dict(old)
        update: Document = {"$inc": {"count": 1}}
        if "score" not in fields and random.random() < 0.3:
            kept.pop("score", None)
            update["$unset"] = {"score": 1}
        new = self.put({**kept, **fields, "count": old["count"] + 1})
        return {**update, "$set": {**fields, "stamp": new["stamp"]}}

    def draw_write(self) -> tuple[Document, Any]:
        """Changes the draft. Returns the command for that, and what it must answer."""
        olds = random.sample(list(self.draft.values()), min(len(self.draft), random.choice([1, 1, 3, 8])))
        kind = random.choice(["insert", "update", "update", "modify", "delete"]) if olds else "insert"
        if kind == "insert":
            count = random.choice([1, 2, 16])
            news = [self.put({"region": random.randrange(10), "count": 0, **draw_fields()}) for _ in range(count)]
            return {"insert": self.name, "documents": news, "ordered": random.random() < 0.5}, count
        if kind == "update":
            updates = [{"q": filter_of(old), "u": self.draw_update(old)} for old in olds]
            return {"update": self.name, "updates": updates}, len(olds)
        if kind == "delete":
            for old in olds:
                del self.draft[old["_id"]]
                self.events[old["_id"], None] = None
            return {"delete": self.name, "deletes": [{"q": filter_of(old), "limit": 1} for old in olds]}, len(olds)
        old = olds[0]
        wants_new = random.random() < 0.5
        request = {"findAndModify": self.name, "query": filter_of(old), "update": self.draw_update(old)}
        return {**request, "new": wants_new}, self.draft[old["_id"]] if wants_new else old

    def save(self) -> None:
        """The audit needs both outcomes, because this process may be killed within a write."""
        with open("draft.pickle", "wb") as file:
            pickle.dump([self.model, self.draft], file)
        os.replace("draft.pickle", OUTCOMES)

    def adopt(self) -> None:
        self.model = self.draft
        self.owed.append(self.events)
        self.save()

    def retryable_write(self) -> None:
        self.begin()
        request, answer = self.draw_write()
        self.save()
        reply = self.write_once(request)
        expect("a retryable write gives its first answer", reply.get("value", reply.get("n")), answer)
        self.adopt()

    def transaction(self) -> None:
        """It sees its own writes, and applies all or none ("Transactions and Atomicity")."""
        def body() -> None:
            for _ in range(random.randint(1, 4)):
                request, answer = self.draw_write()
                reply = command(request, self.session)
                expect("a transaction sees its writes", reply.get("value", reply.get("n")), answer)
            if self.draft and random.random() < 0.3:
                # This may move the document to another shard ("Change a Document's Shard Key Value").
                old = random.choice(list(self.draft.values()))
                new = self.put({**old, "region": random.randrange(10)})
                DB[self.name].replace_one(filter_of(old), new, session=self.session)
            if random.random() < 0.2:
                raise PyMongoError("the client aborts")
            self.save()

        self.begin()
        self.transact(body)
        self.adopt()


def audit_writes() -> None:
    """A write that a majority has acknowledged is never rolled back ("Write Concern")."""
    if os.path.exists(OUTCOMES):
        with open(OUTCOMES, "rb") as file:
            before, after = pickle.load(file)
        found = {it["_id"]: it for it in DB[Writes.name].find()}
        keys = {*found, *before, *after}
        wrong = {key: found.get(key) for key in keys if found.get(key) not in (before.get(key), after.get(key))}
        expect("acknowledged writes are durable", wrong, {})
