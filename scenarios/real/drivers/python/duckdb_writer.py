"""Changes one lane with each kind of statement, and compares queries with its model."""

import random
import re
from collections import Counter

from duckdb_ledger import Ledger
from duckdb_session import Session, demand, pause
from duckdb_tables import LANE_WIDTH, TABLES, Lane, Rows, Tables, summarise
from guarantees import Guarantee, Situation

CHANGES = {name: Situation(f"a writer uses {name}") for name in [
    "append", "delete", "add", "rewrite", "move", "join", "ignore", "replace", "upsert", "merge"]}
COMMITTED = Guarantee("a table holds exactly the committed rows")
QUERIES = Guarantee("a query agrees with the model")
CONSTRAINED = Guarantee("a row that breaks a constraint is refused")
ROWS_MAX = 5000


def substitute(formula: str, key: str, v: int) -> str:
    """Puts values in place of `id` and `v`."""
    return re.sub(r"(?<!')\b(id|v)\b", lambda it: f"CAST({key if it[0] == 'id' else v} AS BIGINT)", formula)


class Writer:
    def __init__(self, tables: Tables, lane: int, plan: random.Random) -> None:
        self.tables = tables
        self.lane = lane
        self.base = lane * LANE_WIDTH
        self.top = self.base
        self.kinds = ["append"] + plan.sample(list(CHANGES), plan.randint(2, len(CHANGES)))
        self.sizes = plan.choice([[1, 2, 5], [1, 10, 200], [1, 30, 700, 2500], [3, 2048, 4200]])
        self.ledger: Ledger[Lane] = Ledger(COMMITTED, {table: {} for table in TABLES}, summarise)

    def change(self, kind: str, table: str, rows: Rows) -> str:
        """Applies a change to the model's rows, and returns its statement."""
        size = random.choice(self.sizes)
        start = self.top if kind == "append" else random.choice(list(rows) or [self.top])
        keys = range(start, start + size, 1 if kind == "append" else random.choice([1, 1, 3]))
        self.top = max(self.top, keys.stop)
        present = [key for key in keys if key in rows]
        v = self.base + random.randrange(40)
        columns = {"id": "id", "lane": str(self.lane), "v": "v", "n": "0", **self.tables.columns[table]}
        values = ", ".join(f"{value} AS {name}" for name, value in columns.items())
        numbers = f"range({start}, {keys.stop}, {keys.step})"
        source = f"SELECT {values} FROM (SELECT range AS id, CAST({v} AS BIGINT) AS v FROM {numbers}) AS r"
        names = ", ".join(columns)
        insert = f"INTO {table} ({names}) {source}"
        where = f"WHERE id BETWEEN {start} AND {keys[-1]} AND (id - {start}) % {keys.step} = 0"
        where = f"WHERE id = {start}" if size == 1 else where
        if kind == "delete":
            for key in present:
                del rows[key]
            return f"DELETE FROM {table} {where}"
        if kind in ("add", "join", "upsert", "merge"):
            rows.update({key: (rows[key][0], rows[key][1] + 1) for key in present})
        if kind in ("append", "ignore", "upsert", "merge"):
            rows.update({key: (v, 0) for key in keys if key not in rows})
        if kind == "replace":
            rows.update({key: (v, 0) for key in keys})
        if kind == "rewrite":
            rows.update({key: (v, rows[key][1]) for key in present})
        # The new ids are unused. A shift onto old ids may be refused ("Indexes", "Limitations of ART Indexes").
        shift = self.top - start if kind == "move" else 0
        if shift:
            rows.update({key + shift: (v, rows.pop(key)[1]) for key in present})
            self.top += size
        changed = {"v": "v", **({"id": "id"} if shift else {}), **self.tables.columns[table]}
        assignments = ", ".join(f"{name} = {substitute(it, f'(id + {shift})', v)}" for name, it in changed.items())
        return {
            "append": f"INSERT {insert}",
            "add": f"UPDATE {table} SET n = n + 1 {where}",
            "join": f"UPDATE {table} SET n = n + 1 FROM {numbers} AS r WHERE id = r.range",
            "ignore": f"INSERT OR IGNORE {insert}",
            "replace": f"INSERT OR REPLACE {insert}",
            "upsert": f"INSERT {insert} ON CONFLICT (id) DO UPDATE SET n = n + 1",
            "merge": f"MERGE INTO {table} USING ({source}) AS s ON {table}.id = s.id "
                     f"WHEN MATCHED THEN UPDATE SET n = {table}.n + 1 WHEN NOT MATCHED THEN INSERT BY NAME",
        }.get(kind, f"UPDATE {table} SET {assignments} {where}")

    def query(self, session: Session, table: str, rows: Rows) -> None:
        """Indexes and zone maps must not change a result ("Indexes"). Nor must a prepared plan ("PREPARE")."""
        key = random.choice([random.randint(self.base, self.top), *random.sample(list(rows), min(2, len(rows)))])
        v, n = rows.get(key, (self.base, 0))
        ordered = [[it, *rows[it]] for it in sorted(rows)]
        near = [row for row in ordered if key <= row[0] <= key + 2]
        select = f"SELECT id, v, n FROM {table}"
        own = f"FROM {table} WHERE lane = {self.lane}"
        if table not in session.prepared:
            session.run(f"PREPARE find_{table} AS {select} WHERE id = $1")
            session.prepared.add(table)
        statement, expected = random.choice([
            (f"{select} WHERE id = {key}", [row for row in near if row[0] == key]),
            (f"EXECUTE find_{table}({key})", [row for row in near if row[0] == key]),
            (f"{select} WHERE id IN ({key}, {key + 1}, {key + 2})", near),
            (f"{select} WHERE id BETWEEN {key} AND {key + 2}", near),
            (f"{select} JOIN range({key}, {key + 3}) AS r ON id = r.range", near),
            (f"{select} WHERE v = {v}", [row for row in ordered if row[1] == v]),
            (f"SELECT id, v, n {own} ORDER BY id DESC LIMIT 3", ordered[-3:]),
            (f"SELECT id, v, n {own} QUALIFY row_number() OVER (ORDER BY id) <= 3", ordered[:3]),
            (f"SELECT count(*) {own} AND n >= {n}", [[sum(row[2] >= n for row in ordered)]]),
            (f"SELECT v, count(*) {own} GROUP BY v", [[*it] for it in Counter(row[1] for row in ordered).items()]),
        ])
        if self.tables.columns[table] and random.random() < 0.3:
            # A filter on a stored column must agree with a filter on its formula.
            name, value = random.choice(list(self.tables.columns[table].items()))
            test = random.choice(["IS NULL", *(f"{it} {substitute(value, str(key), v)}" for it in ["=", "<", ">="])])
            statement = f"SELECT count(*) {own} AND {name} {test}"
            expected = session.run(f"SELECT count(*) {own} AND {value} {test}")
        seen = sorted(session.run(statement))
        demand(QUERIES, seen == sorted(expected), statement=statement, seen=seen[:9], expected=sorted(expected)[:9])

    def verify(self, session: Session) -> None:
        self.ledger.verify(session, lambda it: self.tables.read(it, lane=self.lane).get(self.lane, {}))

    def misbehave(self, session: Session) -> None:
        """A key, NOT NULL and CHECK each refuse a whole statement ("Constraints")."""
        taken = random.choice(list(self.ledger.state["keyed"]) or [self.top])
        bad = random.choice([f"{taken}, {self.lane}", f"NULL, {self.lane}", f"{self.top + 1}, -1"])
        statement = f"INSERT INTO keyed (id, lane, v, n) VALUES ({self.top}, {self.lane}, 0, 0), ({bad}, 0, 0)"
        demand(CONSTRAINED, not session.attempt(statement), statement=statement)

    def step(self, session: Session) -> None:
        if self.ledger.doubtful is not None or session.link is None or random.random() < 0.1:
            self.verify(session)
        if random.random() < 0.1:
            self.misbehave(session)
        lane = {table: dict(rows) for table, rows in self.ledger.state.items()}
        alone = random.random() < 0.4
        if not alone:
            session.run("BEGIN")
        for _ in range(1 if alone else random.randint(1, 4)):
            kind = random.choice(self.kinds)
            table = "keyed" if kind in ("ignore", "replace", "upsert") else random.choice(list(TABLES))
            kind = "delete" if len(lane[table]) > ROWS_MAX else kind
            statement = self.change(kind, table, lane[table])
            if alone:
                self.ledger.commit(session, statement, lane)
            else:
                session.run(statement, interrupt_after=0.00001 if random.random() < 0.03 else 0)
            CHANGES[kind].check(True)
            if random.random() < 0.5:
                pause()
                self.query(session, table, lane[table])
        if not alone:
            self.ledger.finish(session, lane)
