"""Two tables that all writers share. Each writer owns a lane, which is a range of their ids."""

import random

from duckdb_session import Session, demand
from guarantees import Guarantee

# The model maps each table's ids to the columns `v` and `n`.
Rows = dict[int, tuple[int, int]]
Lane = dict[str, Rows]

LANE_WIDTH = 1_000_000
TABLES = {"keyed": "PRIMARY KEY", "heap": "NOT NULL"}
# Each further column follows from `id` and `v`. The values suit different compressions ("Data Types", "Storage").
PAYLOADS = {
    "BOOLEAN": "CASE WHEN (id + v) % 50 > 0 THEN (id + v) % 7 = 0 END",
    "SMALLINT": "CASE WHEN v % 3 > 0 THEN v % 100 END",
    "BIGINT": "(id * 7919 + v) % 1000003 * 4000000007 - 99",
    "DECIMAL(38, 0)": "CAST(id - v AS HUGEINT) * 9000000000000000000",
    "DOUBLE": "CASE WHEN (id + v) % 11 > 0 THEN (id + v) * 0.25 END",
    "FLOAT": "(id % 100) * 0.5 - v % 9",
    "DECIMAL(18, 2)": "id * 0.01 - v",
    "DATE": "DATE '2000-01-01' + CAST((id + v) % 9000 AS INTEGER)",
    "TIMESTAMP": "epoch_ms(id * 1000 + v)",
    "VARCHAR": "CASE WHEN (id + v) % 5 > 0 THEN 'one of a few words ' || CAST((id + v) % 13 AS VARCHAR) END",
    "TEXT": "repeat(CAST(id + v AS VARCHAR) || 'é', CASE WHEN (id + v) % 199 = 0 THEN 2500 ELSE 1 + id % 4 END)",
    "BLOB": "encode(md5(CAST(id + v AS VARCHAR)))",
    "UUID": "md5(CAST(id + v AS VARCHAR))",
    "ENUM('a', 'b')": "CASE (id + v) % 3 WHEN 0 THEN 'a' WHEN 1 THEN 'b' END",
    "BIGINT[]": "CASE WHEN (id + v) % 6 > 0 THEN range(v, v + id % 5) END",
    "BIGINT[2]": "CASE WHEN (id + v) % 6 > 0 THEN [id, v] END",
    "STRUCT(a BIGINT, b VARCHAR)": "{'a': nullif((id + v) % 4, 0), 'b': 'a field of ' || CAST(v AS VARCHAR)}",
    "MAP(BIGINT, BIGINT)": "map([id], [v])",
    "JSON": "json_object('v', v)",
    "VARIANT": "CAST(id + v AS VARCHAR)",
}
INTACT = Guarantee("each column keeps its value")


def summarise(lane: Lane) -> dict[str, list[int]]:
    return {
        table: [len(rows), sum((key + 1) * (v + 7919 * n + 1) for key, (v, n) in rows.items())]
        for table, rows in lane.items() if rows
    }


class Tables:
    def __init__(self, session: Session, plan: random.Random) -> None:
        self.columns: dict[str, dict[str, str]] = {}
        self.definitions = []
        for table, key in TABLES.items():
            drawn = plan.sample(list(PAYLOADS), plan.randint(1, 4))
            kinds = [kind for kind in drawn if self.supports(session, kind)]
            self.columns[table] = {f"c{i}": f"CAST({PAYLOADS[kind]} AS {kind})" for i, kind in enumerate(kinds)}
            payload = "".join(f", c{i} {kind}" for i, kind in enumerate(kinds))
            fixed = f"id BIGINT {key}, lane INTEGER CHECK (lane >= 0), v BIGINT, n INTEGER"
            self.definitions.append(f"CREATE TABLE {table} ({fixed}{payload})")
            if plan.random() < 0.35:
                self.definitions.append(f"CREATE INDEX first_{table} ON {table} (v)")

    def supports(self, session: Session, kind: str) -> bool:
        """Tells whether the release and the file's storage version have the type."""
        session.run("BEGIN")
        value = f"CAST({PAYLOADS[kind]} AS {kind})"
        supported = session.attempt(f"CREATE TABLE probe AS SELECT {value} AS x FROM (SELECT 1 AS id, 1 AS v) AS t")
        session.run("ROLLBACK")
        return supported

    def read(self, session: Session, source: str = "{}", lane: int | None = None) -> dict[int, dict[str, list[int]]]:
        """Summarises the lanes in one statement. `source` turns a table's name into that of a copy."""
        parts = []
        for table, columns in self.columns.items():
            wrong = " OR ".join(f"{name} IS DISTINCT FROM {value}" for name, value in columns.items()) or "false"
            parts.append(
                f"SELECT '{table}', lane, count(*), sum((id + 1) * (v + 7919 * CAST(n AS BIGINT) + 1)), "
                f"max(CASE WHEN {wrong} THEN id END) FROM {source.format(table)} "
                f"WHERE {'true' if lane is None else f'lane = {lane}'} GROUP BY lane"
            )
        lanes: dict[int, dict[str, list[int]]] = {}
        for table, number, count, total, damaged in session.run(" UNION ALL ".join(parts)):
            demand(INTACT, damaged is None, table=source.format(table), id=damaged, columns=self.columns[table])
            lanes.setdefault(number, {})[table] = [count, total]
        return lanes
