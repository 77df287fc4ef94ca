"""An administrator's commands. The manual allows each on a running system, so no other check may notice them."""

import random
from typing import Any

import pymongo  # type: ignore[import]

from mongodb_base import CLIENT, DB, MEMBERS, ROUTERS, VERSION, Feature

INDEXES: list[tuple[list[tuple[str, Any]], dict[str, Any]]] = [
    ([("score", 1)], {}),
    ([("tags", 1)], {}),
    ([("tags", -1), ("score", 1)], {"sparse": True}),
    ([("region", 1), ("count", -1), ("tags", 1)], {}),
    ([("count", 1)], {"partialFilterExpression": {"score": {"$gte": 5}}}),
    ([("score", "hashed")], {}),
    ([("stamp", 1)], {"unique": not ROUTERS}),
    ([("$**", 1)], {"wildcardProjection": {"text": 0}}) if VERSION >= [4, 2] else ([("count", -1)], {}),
]
# See "MongoDB Server Parameters". Small values reach rare code sooner.
PARAMETERS: dict[str, list[Any]] = {
    "internalQueryExecYieldIterations": [1, 1000],
    "internalQueryFrameworkControl": ["forceClassicEngine", "trySbeEngine"],
    "replBatchLimitOperations": [1, 3, 5000],
    "minSnapshotHistoryWindowInSeconds": [1, 300],
    "maxNumberOfTransactionOperationsInSingleOplogEntry": [2, 1000],
    "rangeDeleterBatchSize": [1, 128],
    "reshardingMinimumOperationDurationMillis": [0],
    "shutdownTimeoutMillisForSignaledShutdown": [100],
}


class Indexes(Feature):
    """See "Index Builds on Populated Collections" and "Hidden Indexes"."""

    pause = 0.4
    actions = ["change_indexes"]

    def change_indexes(self) -> None:
        keys, options = random.choice(INDEXES)
        name = DB.documents.create_index(keys, background=True, **options)
        if VERSION >= [4, 4] and random.random() < 0.2:
            for is_hidden in True, False:
                DB.command("collMod", "documents", index={"name": name, "hidden": is_hidden})
        if random.random() < 0.4:
            DB.documents.drop_index(name)


class Members(Feature):
    """See `compact`, `fsync` and "Replica Set Configuration"."""

    pause = 1.5
    actions = ["compact"] + ["reconfigure"] * (len(MEMBERS) > 1 and not ROUTERS)

    def compact(self) -> None:
        member = random.choice([it for host, it in MEMBERS.items() if not host.startswith("config")])
        member.admin.command("fsync")
        member.shelf.command("compact", "documents", force=True)

    def reconfigure(self) -> None:
        config = CLIENT.admin.command("replSetGetConfig")["config"]
        member = random.choice(config["members"][:3])
        # From 4.4 on, a change of one voter keeps each committed write (`replSetReconfig`).
        member["votes"] = random.choice([0, 1, 1]) if VERSION >= [4, 4] else 1
        member["priority"] = member["votes"] * random.choice([1, 2])
        config["settings"]["chainingAllowed"] = random.random() < 0.5
        config["version"] += 1
        config.pop("term", None)
        CLIENT.admin.command("replSetReconfig", config)


class Chunks(Feature):
    """See "Data Partitioning with Chunks" and "Reshard a Collection"."""

    pause = 0.5
    actions = ["move_chunk"] * 5 + ["reshard"] * (VERSION >= [5]) if ROUTERS else []

    def prepare(self) -> None:
        CLIENT.admin.command("shardCollection", "shelf.lists", key={"_id": "hashed"})
        CLIENT.admin.command("shardCollection", "shelf.documents", key={random.choice(["region", "_id"]): 1})

    def move_chunk(self) -> None:
        key = CLIENT.config.collections.find_one({"_id": "shelf.documents"})["key"]
        point = {field: random.randrange(10 if field == "region" else 200) for field in key}
        # The chunk may have been split there before.
        CLIENT.admin.command("split", "shelf.documents", middle=point, check=False)
        CLIENT.admin.command("moveChunk", "shelf.documents", find=point, to=random.choice(["shelf", "second"]))

    def reshard(self) -> None:
        key = random.choice([{"region": 1}, {"_id": 1}, {"region": 1, "_id": 1}])
        with pymongo.timeout(20):
            CLIENT.admin.command("reshardCollection", "shelf.documents", key=key, numInitialChunks=2)
