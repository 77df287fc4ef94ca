"""Creates and opens the database. Triggers copy the table `items` into each kind of index."""

import random
from collections.abc import Iterable
from os import environ

from sqlite_library import RELEASE, Connection
from sqlite_plan import MIX, uses

TEAMS = range(5)
BLOB_BYTES = 3000
COLUMNS = "id, team, tag, n, words, body"
SEARCHES = [name for name in ("fts5", "fts4") if uses(name)]
# "SQLite FTS5 Extension", section 4.4, describes the kinds of content.
CONTENT = MIX.choice(["", ", content=items, content_rowid=id", ", content=''", ", content='', contentless_delete=1"])
if "delete" in CONTENT and RELEASE < 43:
    CONTENT = ""
PREFIX = MIX.choice(["", ", prefix=2"])
FTS5_OPTIONS = {"pgsz": MIX.choice([64, 1000]), "automerge": MIX.choice([0, 2, 4]), "crisismerge": MIX.choice([3, 16])}
if RELEASE >= 42:
    FTS5_OPTIONS["secure-delete"] = MIX.choice([0, 1])
TABLES = f"""
    CREATE TABLE head(version, token, digest);
    INSERT INTO head VALUES (0, NULL, 0);
    CREATE TABLE files(id INTEGER PRIMARY KEY, body);
    INSERT INTO files VALUES (1, zeroblob({BLOB_BYTES}));
    CREATE TABLE teams(id INTEGER PRIMARY KEY, total);
    INSERT INTO teams VALUES {", ".join(f"({team}, 0)" for team in TEAMS)};
    CREATE TABLE items(
        id INTEGER PRIMARY KEY, team INT REFERENCES teams ON DELETE CASCADE, tag TEXT COLLATE NOCASE UNIQUE,
        n INT CHECK (n >= 0), words TEXT, body TEXT"""


def to_values(rows: Iterable[Iterable[object]]) -> str:
    return ", ".join("(" + ", ".join("NULL" if it is None else repr(it) for it in row) + ")" for row in rows)


def create_schema(db: Connection) -> None:
    generated = f", twice AS (n * 2) {random.choice(['STORED', 'VIRTUAL'])}" * uses("generated")
    db.run(f"{TABLES}{generated})" + " WITHOUT ROWID" * uses("without_rowid"))
    add = "UPDATE teams SET total = total + new.n WHERE id = new.team;"
    remove = "UPDATE teams SET total = total - old.n WHERE id = old.team;"
    for name in SEARCHES:
        db.run(f"CREATE VIRTUAL TABLE {name} USING {name}(words{PREFIX}{CONTENT * (name == 'fts5')})")
        add += f"INSERT INTO {name}(rowid, words) VALUES (new.id, new.words);"
        if name == "fts5" and CONTENT and "delete" not in CONTENT:
            remove += "INSERT INTO fts5(fts5, rowid, words) VALUES ('delete', old.id, old.words);"
        else:
            remove += f"DELETE FROM {name} WHERE rowid = old.id;"
    if uses("fts5"):
        db.run(*(f"INSERT INTO fts5(fts5, rank) VALUES {option}" for option in FTS5_OPTIONS.items()))
    if uses("rtree"):
        db.run("CREATE VIRTUAL TABLE boxes USING rtree(id, x0, x1, y0, y1)")
        add += "INSERT INTO boxes VALUES (new.id, new.n, new.n + 5, new.team, new.team + new.id);"
        remove += "DELETE FROM boxes WHERE id = old.id;"
    for event, body in {"INSERT": add, "DELETE": remove, "UPDATE": remove + add}.items():
        db.run(f"CREATE TRIGGER on_{event} AFTER {event} ON items BEGIN {body} END")
    if uses("attach"):
        db.run("CREATE TABLE other.copied AS SELECT id, body FROM items", "CREATE TABLE other.other_head(token)")
        db.run("INSERT INTO other_head VALUES (NULL)")


def connect(file_format: str = "") -> Connection:
    db = Connection("file:store.db" + "?cache=shared" * uses("shared_cache"))
    try:
        db.run(f"PRAGMA busy_timeout={environ['BUSY_TIMEOUT']}", file_format)
        if uses("attach"):
            db.run("ATTACH 'other.db' AS other", f"PRAGMA other.synchronous={environ['SYNCHRONOUS']}")
        db.run(*(f"PRAGMA {pragma}" for pragma in environ["PRAGMAS"].split()))
        # REPLACE fires the delete triggers only if triggers are recursive ("The ON CONFLICT Clause").
        db.run(f"PRAGMA synchronous={environ['SYNCHRONOUS']}; PRAGMA foreign_keys=on; PRAGMA recursive_triggers=on")
        db.run(f"PRAGMA reverse_unordered_selects={random.randrange(2)}")
        # Only WAL mode is stored in the file. Each connection must choose any other mode anew.
        if db.query("PRAGMA journal_mode") != [("wal",)]:
            db.run(f"PRAGMA journal_mode={environ['JOURNAL']}")
    except Exception:
        db.close()
        raise
    return db
