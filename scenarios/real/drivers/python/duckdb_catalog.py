"""Creates, changes and drops objects. Such changes are transactional too ("ALTER TABLE", "Transaction Management")."""

import random

from duckdb_ledger import Ledger
from duckdb_session import Failed, Session, pause
from guarantees import Guarantee, Situation

ENSURE_ONE = "CREATE TABLE IF NOT EXISTS one AS SELECT 0 AS x"
# Each object holds a number. An entry has the statements that store `{x}`, the query for it, and the object's removal.
OBJECTS = {
    "table": ([
        "CREATE OR REPLACE TABLE one AS SELECT {x} AS x",
        "CREATE TABLE next AS SELECT {x} AS x; DROP TABLE IF EXISTS one; ALTER TABLE next RENAME TO one",
        "{one}; TRUNCATE one; INSERT INTO one VALUES ({x})",
        "{one}; ALTER TABLE one ADD y INTEGER DEFAULT {x}; ALTER TABLE one DROP x; ALTER TABLE one RENAME y TO x",
        "{one}; ALTER TABLE one ALTER x TYPE BIGINT USING {x}",
        "CREATE OR REPLACE TABLE one AS SELECT {x} AS x; ALTER TABLE one ADD PRIMARY KEY (x)",
    ], "SELECT sum(x) FROM one", "DROP TABLE IF EXISTS one"),
    # A load of more than one row group writes its blocks before the commit.
    "bulk": ([
        "CREATE OR REPLACE TABLE bulk AS SELECT range + {x} AS x FROM range(130000)",
        "CREATE TABLE IF NOT EXISTS bulk (x BIGINT); DELETE FROM bulk; INSERT INTO bulk FROM range({x}, {x} + 130000)",
    ], "SELECT sum(x) - 8449935000 - 129999 * min(x) FROM bulk", "DROP TABLE IF EXISTS bulk"),
    "formula": (["CREATE OR REPLACE TABLE g (y INTEGER, x AS (y + 1)); INSERT INTO g VALUES ({x} - 1)"],
                "SELECT x FROM g", "DROP TABLE IF EXISTS g"),
    "view": (["CREATE OR REPLACE VIEW seen AS SELECT {x}"], "SELECT * FROM seen", "DROP VIEW IF EXISTS seen"),
    "macro": (["CREATE OR REPLACE MACRO f(a) AS a + {x}"], "SELECT f(0)", "DROP MACRO IF EXISTS f"),
    "type": (["DROP TYPE IF EXISTS e; CREATE TYPE e AS ENUM ('{x}')"],
             "SELECT CAST(enum_first(NULL::e) AS INTEGER)", "DROP TYPE IF EXISTS e"),
    "schema": (["CREATE SCHEMA IF NOT EXISTS s; CREATE OR REPLACE TABLE s.t AS SELECT {x}"],
               "SELECT * FROM s.t", "DROP SCHEMA IF EXISTS s CASCADE"),
    "comment": (["COMMENT ON TABLE notes IS '{x}'"],
                "SELECT max(CAST(comment AS INTEGER)) FROM duckdb_tables() "
                "WHERE table_name = 'notes' AND database_name = 'store'", "COMMENT ON TABLE notes IS NULL"),
}
CHANGED = {name: Situation(f"the catalog changes its {name} object") for name in OBJECTS}
COMMITTED = Guarantee("the catalog holds exactly the committed objects")


class Catalog:
    def __init__(self, plan: random.Random) -> None:
        self.names = ["table"] + plan.sample(list(OBJECTS), 3)
        self.ledger: Ledger[dict[str, int]] = Ledger(COMMITTED, {}, dict)

    def observe(self, session: Session) -> dict[str, int]:
        seen = {}
        for name in dict.fromkeys(self.names):
            try:
                seen[name] = session.run(OBJECTS[name][1])[0][0]
            except Failed as failure:
                if not failure.refused:
                    raise
        return {name: value for name, value in seen.items() if value is not None}

    def verify(self, session: Session) -> None:
        self.ledger.verify(session, self.observe)

    def step(self, session: Session) -> None:
        self.verify(session)
        objects = dict(self.ledger.state)
        session.run("BEGIN")
        for name in random.choices(self.names, k=random.randint(1, 3)):
            scripts, _, script = OBJECTS[name]
            objects.pop(name, None)
            if random.random() < 0.75:
                objects[name] = random.randrange(10000)
                script = random.choice(scripts).format(x=objects[name], one=ENSURE_ONE)
            for statement in script.split("; "):
                session.run(statement)
            CHANGED[name].check(True)
            pause()
        self.ledger.finish(session, objects)
