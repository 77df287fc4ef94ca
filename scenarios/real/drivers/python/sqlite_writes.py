"""The steps of a write transaction. Each also runs on a twin in memory, which has no triggers and meets no fault."""

import random
from contextlib import closing
from ctypes import byref, c_int64, c_void_p
from os import environ

from sqlite_library import CONSTRAINT, FULL, IOERR, LIBRARY, Connection, Refusal
from sqlite_plan import KEYS, draw, expect, note_use
from sqlite_queries import WORDS, draw_condition
from sqlite_schema import BLOB_BYTES, COLUMNS, TEAMS, to_values
from sqlite_upkeep import REORGANIZATIONS

# No result depends on the order in which a statement visits the rows.
CHANGES = {
    "insert": "INSERT OR {policy} INTO items({columns}) VALUES {rows}",
    "upsert": "INSERT INTO items({columns}) VALUES {rows} ON CONFLICT (id) DO UPDATE SET n = n + excluded.n",
    "update": "UPDATE items SET n = n + {team} - 2, team = {team}, body = '{body}' WHERE {condition}",
    "update_from": """UPDATE items SET n = most FROM (SELECT team AS t, max(n) AS most FROM items GROUP BY 1)
        WHERE t = team AND {condition}""",
    "move": "UPDATE OR {policy} items SET id = {key}, tag = 't{key}' WHERE id = (SELECT min(id) FROM items)",
    "delete": "DELETE FROM items WHERE {condition}",
    "cascade": "REPLACE INTO teams SELECT id, 0 FROM teams WHERE id = {team}",
    "returning": "DELETE FROM items WHERE {condition} RETURNING id, words",
}


def draw_body() -> str:
    return f"{random.getrandbits(28):07x}" * (random.randrange(int(environ["BODY_BYTES"])) // 7)


def draw_row() -> tuple[object, ...]:
    tag = random.choice("tT") + str(random.randrange(KEYS * 4)) if random.random() < 0.8 else None
    words = " ".join(random.choices(WORDS, k=random.choice([1, 3, 20])))
    return random.randrange(KEYS), random.choice(TEAMS), tag, random.randrange(-1, 50), words, draw_body()


def answer(db: Connection, sql: str) -> object:
    try:
        return sorted(db.query(sql))
    except Refusal as refusal:
        if refusal.code != CONSTRAINT:
            raise
        return "a constraint failed"


def change(db: Connection, twin: Connection, template: str) -> None:
    """Rows may break each constraint ("The ON CONFLICT Clause", "SQLite Foreign Key Support")."""
    sql = template.format(
        policy=random.choice(["ABORT", "FAIL", "IGNORE", "REPLACE", "REPLACE"]), columns=COLUMNS,
        rows=to_values(draw_row() for _ in range(random.choice([1, 3, 12]))), body=draw_body(),
        condition=f"{draw_condition('items')} AND id % {random.choice([1, 3, 5])} = 0",
        key=random.randrange(KEYS), team=random.randrange(len(TEAMS) + 1))
    try:
        found = answer(db, sql)
    except Refusal as refusal:
        # SQLite undoes the statement or the transaction ("Response To Errors Within A Transaction").
        if refusal.code not in (FULL, IOERR) or not db.in_transaction():
            raise
    else:
        expect("a statement has the twin's result", found, answer(twin, sql), sql)


def savepoint(db: Connection, twin: Connection) -> None:
    """ROLLBACK TO undoes all since the savepoint, and keeps the savepoint ("Savepoints")."""
    for sql in ("SAVEPOINT point", "ROLLBACK TO point" * random.randrange(2), "RELEASE point"):
        db.run(sql)
        twin.run(sql)
        if not sql.startswith("RELEASE"):
            step(db, twin, nest=random.random() < 0.3)


def blob(db: Connection, twin: Connection) -> None:
    """A write through a handle is part of the transaction ("Open A BLOB For Incremental I/O")."""
    data = random.randbytes(random.randrange(1, BLOB_BYTES))
    at = random.randrange(BLOB_BYTES - len(data))
    for each in (db, twin):
        handle = c_void_p()
        code = LIBRARY.sqlite3_blob_open(each.handle, b"main", b"files", b"body", c_int64(1), 1, byref(handle))
        code = code or LIBRARY.sqlite3_blob_write(handle, data, len(data), at)
        closed = LIBRARY.sqlite3_blob_close(handle)
        each.demand(code or closed, "blob")


def cursor(db: Connection, twin: Connection) -> None:
    """A query may go on while its connection deletes the current row ("Isolation In SQLite")."""
    wanted = twin.query("SELECT id FROM items ORDER BY id DESC")
    with closing(db.stream("SELECT id FROM items ORDER BY id")) as rows:
        for row in rows:
            expect("an open query returns each row once", row, wanted.pop())
            if random.random() < 0.1:
                change(db, twin, f"DELETE FROM items WHERE id = {row[0]}")
    expect("an open query misses no row", wanted, [])


def step(db: Connection, twin: Connection, nest: bool = True) -> None:
    name = draw([*CHANGES, *REORGANIZATIONS, "blob", "cursor"] + ["savepoint"] * nest)
    if name in CHANGES:
        change(db, twin, CHANGES[name])
    elif name in REORGANIZATIONS:
        db.run(random.choice(REORGANIZATIONS[name]))
    else:
        {"savepoint": savepoint, "blob": blob, "cursor": cursor}[name](db, twin)
    note_use(name)
