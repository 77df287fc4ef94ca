"""Rows for which sessions compete. Each rule must hold in every snapshot, whichever transactions commit."""

import random

from duckdb_session import Session, pause
from guarantees import Guarantee, Situation


class Rule:
    def __init__(self, name: str, setup: str, moves: list[str], breaches: str) -> None:
        """Takes scripts, whose statements end at semicolons. The query `breaches` must find no row."""
        self.guarantee = Guarantee(name)
        self.feature = Situation(f"a transaction commits under the rule that {name}")
        self.setup = setup.split("; ")
        self.moves = moves
        self.breaches = breaches

    def verify(self, session: Session) -> None:
        breaches = session.run(self.breaches)
        self.guarantee.check(not breaches, breaches=breaches[:9])

    def step(self, session: Session) -> None:
        a, b = random.sample(range(6), 2)
        session.run("BEGIN")
        last = None
        for statement in random.choice(self.moves).split("; "):
            rows = session.run(statement.format(a=a, b=b, last=last))
            if statement.startswith("SELECT"):
                last = rows[0][0] if rows else 0
            if random.random() < 0.4:
                pause()
        session.run("COMMIT" if random.random() < 0.9 else "ROLLBACK")
        self.feature.check(True)
        self.verify(session)


def bank(name: str, table: str, key: str, writes: list[str]) -> Rule:
    """Two transactions cannot both edit one row ("Concurrency"). A lost update would change the total."""
    halves = [f"SELECT x FROM {table} WHERE k = @; {write.replace('bank', table)}" for write in writes]
    return Rule(
        name, f"CREATE TABLE {table} (k INTEGER {key}, x INTEGER); INSERT INTO {table} SELECT range, 0 FROM range(6)",
        [f"{debit.replace('@', '{a}').replace('#', '{last} - 1')}; "
         f"{credit.replace('@', '{b}').replace('#', '{last} + 1')}" for debit in halves for credit in halves],
        f"SELECT count(*), sum(x) FROM {table} HAVING count(*) <> 6 OR sum(x) <> 0")


UPDATE = "UPDATE bank SET x = # WHERE k = @"
UPSERT = "INSERT INTO bank VALUES (@, #) ON CONFLICT (k) DO UPDATE SET x = excluded.x"
REINSERT = "DELETE FROM bank WHERE k = @; INSERT INTO bank VALUES (@, #)"
RULES = [
    bank("two updates of a row conflict", "updated", "PRIMARY KEY", [UPDATE, UPSERT]),
    bank("two deletes of a row conflict", "deleted", "", [REINSERT]),
    bank("an update and a delete of a row conflict", "mixed", "", [UPDATE, REINSERT]),
    # "Constraints", "Primary Key and Unique Constraint".
    Rule("unique columns have no duplicates", "CREATE TABLE claims (k INTEGER PRIMARY KEY, u VARCHAR UNIQUE)", [
        "INSERT INTO claims VALUES ({a}, '{b}')", "INSERT INTO claims VALUES ({a}, '{b}') ON CONFLICT DO NOTHING",
        "DELETE FROM claims WHERE k = {a} OR u = '{b}'", "UPDATE claims SET u = '{b}' WHERE k = {a}",
        "DELETE FROM claims WHERE k = {a}; INSERT INTO claims VALUES ({a}, '{b}')",
    ], "SELECT count(*) FROM claims HAVING count(*) > least(count(DISTINCT k + 0), count(DISTINCT u))"),
    # "Constraints", "Foreign Keys". Concurrent deletes weaken the check ("Indexes"), so only used parents are deleted.
    Rule("each child has its parent", "CREATE TABLE parents (k INTEGER PRIMARY KEY); "
         "CREATE TABLE children (k INTEGER REFERENCES parents (k), kept BOOLEAN)", [
             "INSERT INTO parents VALUES ({a})", "INSERT INTO children VALUES ({a}, {b} < 2)",
             "DELETE FROM children WHERE k = {a} AND NOT kept",
             "DELETE FROM parents WHERE k IN (SELECT k FROM children WHERE k = {a} AND kept)",
         ], "SELECT k FROM children EXCEPT SELECT k FROM parents"),
    # "CREATE SEQUENCE".
    Rule("a sequence repeats no committed number",
         "CREATE SEQUENCE numbers; CREATE TABLE tickets (x BIGINT DEFAULT nextval('numbers'), k INTEGER)", [
             "INSERT INTO tickets (k) SELECT range FROM range({a})",
             "SELECT nextval('numbers'); INSERT INTO tickets VALUES ({last}, 0)",
         ], "SELECT x FROM tickets GROUP BY x HAVING count(*) > 1"),
    # "CREATE TRIGGER".
    Rule("a trigger commits with its statement",
         "CREATE TABLE causes (k INTEGER); CREATE TABLE effects (k INTEGER); "
         "CREATE TRIGGER echo AFTER INSERT ON causes FOR EACH ROW INSERT INTO effects VALUES (NEW.k)",
         ["INSERT INTO causes VALUES ({a}), ({b})",
          "DELETE FROM causes WHERE k = {a}; DELETE FROM effects WHERE k = {a}"],
         "SELECT k FROM (SELECT k, 1 x FROM causes UNION ALL SELECT k, -1 FROM effects) "
         "GROUP BY k HAVING sum(x) <> 0"),
]
