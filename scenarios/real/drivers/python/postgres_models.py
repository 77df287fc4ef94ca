"""Data with one writer, whose exact content a model knows.

A transaction takes effect wholly or not at all ("Transactions"), and a commit survives a crash ("Reliability").
"""

import math
import pickle
import random
import time
from pathlib import Path

from guarantees import Guarantee
from postgres_session import LEVELS, Session
from postgres_swarm import SQL, chosen, reach

State = dict[int, int]
# The journal tells later processes which states each model allowed, and since when.
JOURNAL = Path("/tmp/journal")
MATCHES = Guarantee("the data matches its model")
SPAN = 256


def edit_rows(table: str, base: int, state: State) -> str:
    """Changes the model, and returns statements with the same effect ("Data Manipulation")."""
    size = random.choice([1, 1, 5, 20, 80, SPAN // 2])
    low = base + random.randrange(SPAN - size + 1)
    keys = range(low, low + size)
    where = f"WHERE id >= {low} AND id < {keys.stop}"
    shift = random.randrange(5000)
    fresh = {key: key * 3 + shift for key in keys}
    old = {key: state.pop(key) for key in keys if key in state}
    target = f"{table} (id, v, n, body)"
    source = f"""SELECT id, v, v / 10 AS n, filler(v / 10) AS body
        FROM (SELECT id, id * 3 + {shift} AS v FROM generate_series({low}, {keys.stop - 1}) id) numbers"""
    assign = "UPDATE SET v = excluded.v, n = excluded.n, body = excluded.body"
    flipped = 2 * low + size - 1
    edits: dict[str, tuple[State, str]] = {
        "upsert": (fresh, f"INSERT INTO {target} {source} ON CONFLICT (id) DO {assign}"),
        "insert": (fresh | old, f"INSERT INTO {target} {source} ON CONFLICT DO NOTHING"),
        "delete": ({}, f"DELETE FROM {table} {where}"),
        "merge": (fresh, f"""MERGE INTO {table} t USING ({source}) excluded ON t.id = excluded.id WHEN MATCHED
            THEN {assign} WHEN NOT MATCHED THEN INSERT VALUES (excluded.id, excluded.v, excluded.n, excluded.body)"""),
        "copy": (fresh, f"""DELETE FROM {table} {where}; COPY ({source}) TO '/tmp/{table}{base}' (FORMAT binary);
            COPY {target} FROM '/tmp/{table}{base}' (FORMAT binary)"""),
        # No indexed column changes ("Heap-Only Tuples").
        "update": ({key: v ^ 1 for key, v in old.items()}, f"UPDATE {table} SET v = v # 1 {where}"),
        "move": ({flipped - key: v for key, v in old.items()}, f"""UPDATE {table} SET id = -1 - id {where};
            UPDATE {table} SET id = {flipped} + 1 + id WHERE id < -{low} AND id >= -{keys.stop}"""),
        # Each block is a subtransaction, and every third one fails ("Trapping Errors").
        "blocks": ({key: v ^ (key % 3 > 0) for key, v in old.items()}, f"""DO $$ BEGIN
            FOR k IN {low}..{keys.stop - 1} LOOP BEGIN UPDATE {table} SET v = v # 1 WHERE id = k; PERFORM 1 / (k % 3);
            EXCEPTION WHEN division_by_zero THEN END; END LOOP; END $$"""),
    }
    rows, text = edits[random.choice(["upsert", *chosen("edits", edits, 5)])]
    state.update(rows)
    return text


class Model:
    def __init__(self, table: str, base: int) -> None:
        self.table = table
        self.base = base
        self.name = f"{table} from {base}"
        self.allowed: list[State] = []
        self.is_sure = False

    def edit(self, state: State) -> str:
        if self.table != "items" and random.random() < 0.4:
            return random.choice(chosen("rebuilds", SQL["rebuilds"], 4))
        return edit_rows(self.table, self.base, state)

    def allow(self, *states: State) -> None:
        self.allowed = list(states)
        with JOURNAL.open("ab", buffering=0) as journal:
            journal.write(pickle.dumps((time.monotonic(), self.name, self.allowed)))

    def recall(self, start: float = math.inf, end: float = math.inf) -> None:
        """Allows the last states, or all those of a period."""
        entries = []
        with JOURNAL.open("rb") as journal:
            while journal.peek():
                moment, name, states = pickle.load(journal)
                if name == self.name and moment <= end:
                    entries.append((moment, states))
        # A backup may begin while the last transaction is only prepared. So it gets one more entry.
        first = sum(moment < start for moment, _ in entries) - (1 if start == math.inf else 2)
        self.allowed = [state for _, states in entries[max(first, 0):] for state in states]

    def read(self, db: Session) -> State:
        """A damaged or repeated row shows as -1."""
        rows = db.run(f"""SELECT id, CASE WHEN (n, body, mark) = (v / 10, filler(v / 10), 7) THEN v ELSE -1 END
            FROM {self.table} WHERE id BETWEEN {self.base} AND {self.base + SPAN - 1}""")
        state = {int(key): int(value) for key, value in rows}
        return state if len(state) == len(rows) else state | {-1: -1}

    def verify(self, db: Session) -> State:
        state = self.read(db)
        differences = min((state.items() ^ allowed.items() for allowed in self.allowed), key=len)
        MATCHES.check(not differences, model=self.name, reader=db.name, differences=sorted(differences)[:12])
        return state

    def step(self, db: Session) -> None:
        if not self.allowed:
            self.recall()
        if not self.is_sure or random.random() < 0.2:
            self.allow(self.verify(db))
        self.is_sure = False
        old = self.allowed[0]
        new = dict(old)
        db.run(f"BEGIN ISOLATION LEVEL {random.choice(LEVELS)}")
        for _ in range(random.randint(1, 3)):
            if random.random() < 0.2:
                db.run(f"SAVEPOINT s; {self.edit(dict(new))}; ROLLBACK TO s")
            db.run(random.choice(["", "", "SAVEPOINT s; "]) + self.edit(new))
        outcome = random.choice(["COMMIT"] * 5 + ["ROLLBACK"])
        new = new if outcome == "COMMIT" else old
        self.allow(old, new)
        if random.random() < 0.2:
            # A prepared transaction survives a crash too ("PREPARE TRANSACTION").
            db.run(f"PREPARE TRANSACTION '{outcome}:{db.name}'")
            self.allow(new)
            db.settle(db.name, delay=0.1)
            reach("a prepared transaction ends")
        else:
            db.run(outcome)
            self.allow(new)
        self.is_sure = True


ITEMS = [Model("items", number * SPAN) for number in range(3)]
REBUILT = Model("scratch.own", 0)
