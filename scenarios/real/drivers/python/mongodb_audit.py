"""MongoDB's own checks of its members."""

import random
from typing import Any

from pymongo.errors import PyMongoError  # type: ignore[import]

from mongodb_base import CLIENT, MEMBERS, ROUTERS, VERSION, Feature, expect


def collections(member: Any) -> list[tuple[str, str]]:
    databases = [it for it in member.list_database_names() if it not in ("admin", "config", "local")]
    return [(it, name) for it in databases for name in member[it].list_collection_names(filter={"type": "collection"})]


def validate(host: str, is_full: bool) -> None:
    """Each index matches its collection (`validate`)."""
    for database, name in [*collections(MEMBERS[host]), ("local", "oplog.rs")]:
        result = MEMBERS[host][database].command("validate", name, full=is_full)
        promise = "a collection is valid " + ("at the end" if is_full else "after a restart")
        expect(promise, result["valid"], True, host=host, name=name, errors=result.get("errors"))


class Restarts(Feature):
    pause = 0.4
    actions = ["validate_after_restart"]
    starts = dict.fromkeys(MEMBERS, 1)

    def validate_after_restart(self) -> None:
        host = random.choice(list(MEMBERS))
        starts = MEMBERS[host].local.startup_log.count_documents({})
        if starts != self.starts[host]:
            validate(host, is_full=False)
            self.starts[host] = starts


def list_differences() -> list[str]:
    """The members of a set come to have the same documents and indexes ("Replication", `dbHash`)."""
    facts: dict[str, dict[str, set[str]]] = {}
    try:
        for host, member in MEMBERS.items():
            hello = member.admin.command("isMaster")
            if not hello["ismaster"] and not hello.get("secondary"):
                return [f"{host} is neither primary nor secondary"]
            own = facts.setdefault(hello["setName"], {}).setdefault(host, set())
            names = collections(member)
            for database in {database for database, _ in names}:
                hashes = member[database].command("dbHash")["collections"]
                # An old member trims a capped collection by itself.
                own.update(f"{database} {it}" for it in hashes.items() if it[0] != "capped" or VERSION >= [5])
            for database, name in names:
                indexes = member[database][name].list_indexes()
                own.update(f"{database}.{name} {it['name']} {it.get('hidden', False)}" for it in indexes)
    except PyMongoError as error:
        return [repr(error)]
    return [
        f"{host} has {fact}"
        for members in facts.values() for host, own in members.items()
        for fact in own if any(fact not in other for other in members.values())
    ]


def audit_metadata() -> None:
    """The shards agree with the config server (`checkMetadataConsistency`)."""
    if ROUTERS and VERSION >= [7]:
        found = CLIENT.admin.command("checkMetadataConsistency")["cursor"]["firstBatch"]
        expect("the sharding metadata is consistent", found, [])
