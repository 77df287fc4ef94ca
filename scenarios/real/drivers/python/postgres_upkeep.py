"""An administrator's commands, which must change no data, and the server's own checks."""

import random

from guarantees import Guarantee
from postgres_rules import RULES
from postgres_session import Session
from postgres_swarm import INDEXES, LEAVES, SQL, reach
from postgres_wire import ServerError

SOUND = Guarantee("the server's own checks find nothing")


def administer(commands: list[str], tables: list[str], db: Session) -> None:
    command = random.choice(commands)
    try:
        db.perform(command, table=random.choice(tables), leaf=random.choice(LEAVES), index=random.choice([*INDEXES]),
                   catalog=random.choice(SQL["catalogs"]), space=random.choice(["space", "pg_default"]))
        reach(command[:70])
    except ServerError as error:
        # Only this table has duplicates that a new index may refuse.
        if error.sqlstate != "23505" or "loose" not in db.text:
            raise


def check_table(db: Session, table: str, is_quiet: bool) -> None:
    """The checks of indexes raise an error, and the others return rows ("amcheck", "pg_visibility")."""
    function = "bt_index_parent_check" if is_quiet or random.random() < 0.3 else "bt_index_check"
    # The lock keeps indexes from being dropped, and lets writers go on.
    db.run(f"""BEGIN; LOCK {table} IN SHARE UPDATE EXCLUSIVE MODE; SELECT {function}(indexrelid, true)
        FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_am a ON a.oid = relam
        WHERE indrelid = '{table}'::regclass AND amname = 'btree' AND indisvalid; COMMIT""")
    damage = db.run_if_known(f"SELECT * FROM verify_heapam('{table}', check_toast => true)")
    damage += db.run(f"SELECT pg_check_visible('{table}')") if is_quiet else []
    damage += db.run(f"SELECT pg_check_frozen('{table}')")
    SOUND.check(not damage, table=table, reader=db.name, damage=damage[:5])


def check_some(tables: list[str], db: Session) -> None:
    """A new session may follow a restart, so it checks all the tables."""
    for table in [random.choice(tables)] if "pg_check_frozen" in db.text else dict.fromkeys(tables):
        check_table(db, table, is_quiet=False)


def check_all(db: Session) -> None:
    rows = db.run("SELECT oid::regclass FROM pg_class WHERE relkind = 'r' AND oid >= 16384")
    for table in [name for (name,) in rows] + SQL["catalogs"]:
        check_table(db, table, is_quiet=True)
    for rule in RULES.values():
        rule.check(db)
