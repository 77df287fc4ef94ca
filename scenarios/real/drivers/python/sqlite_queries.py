"""Indexes and statistics change a query's speed, but never its answer ("Query Planning")."""

import random
from collections import Counter

from sqlite_library import RELEASE, Connection
from sqlite_plan import KEYS, expect, uses

WORDS = [start + end for start in ("ba", "be", "co", "zu") for end in ("", "b", "ll", "rrowing")]
INDEXES = [
    "(team)", "(n)", "(team, n DESC)", "(n, team, tag)", "(n % 7)", "(tag COLLATE BINARY)", "(words)", "(body)",
    "(lower(tag), n)", "(team, id) WHERE n > 20", "(n) WHERE tag IS NOT NULL", "(n + team) WHERE team = 2",
] + ["(twice)"] * uses("generated")
# In a query, A and B stand for conditions on the tables a and b.
QUERIES = [
    "SELECT id, n, tag FROM items a WHERE {A}",
    "SELECT DISTINCT team, n % 7 FROM items a WHERE {A}",
    "SELECT min(n), max(n), count(DISTINCT team), count(tag) FROM items a WHERE {A}",
    "SELECT team, count(*), sum(n), max(tag) FROM items a WHERE {A} GROUP BY team HAVING count(*) > 1",
    "SELECT id FROM items a WHERE {A} ORDER BY team, n DESC, id LIMIT 5 OFFSET 2",
    "SELECT a.id, count(b.id), sum(b.n) FROM items a {join} JOIN items b ON {link} AND {B} WHERE {A} GROUP BY 1",
    "SELECT a.id, b.id FROM items a {join} JOIN (SELECT * FROM items b WHERE {B}) b ON {link} WHERE {A}",
    "SELECT id FROM items a WHERE {A} AND {negate} EXISTS (SELECT 1 FROM items b WHERE {link} AND {B})",
    "SELECT id FROM items a WHERE (team, n) {negate} IN (SELECT team, n FROM items b WHERE {B})",
    "SELECT id, (SELECT max(n) FROM items b WHERE {link} AND {B}) FROM items a WHERE {A}",
    "WITH c AS (SELECT n FROM items a WHERE {A} {compound} SELECT n FROM items b WHERE {B}) SELECT n FROM c WHERE n>9",
] + ["SELECT id, sum(n) OVER (PARTITION BY team ORDER BY n, id ROWS 2 PRECEDING) FROM items a WHERE {A}"] * (
    RELEASE >= 25)
CONDITIONS = [
    "@n > {n}", "@n BETWEEN {n} AND {n} + 9", "@team = {team}", "@team IN (1, {team}, NULL)", "@n % 7 = {team}",
    "@id < {key}", "@id IN ({key}, {n})", "@tag IS NULL", "@tag LIKE 't{team}%'", "@tag GLOB 'T{team}*'",
    "@tag >= 't{key}'", "lower(@tag) = 't{key}'", "(@team, @n) > ({team}, {n})", "@n = '{n}'", "@n > 20",
    "@n + @team < {n}.5", "@words < 'c'", "@body > '8'",
]


def draw_condition(table: str, depth: int = 2) -> str:
    if depth and random.random() < 0.5:
        shape = random.choice(["({} AND {})", "({} OR {})", "({} AND NOT {})", "(({}) IS NOT ({}))"])
        return shape.format(draw_condition(table, depth - 1), draw_condition(table, depth - 1))
    condition = random.choice(CONDITIONS).replace("@", f"{table}.")
    return condition.format(n=random.randrange(50), team=random.randrange(5), key=random.randrange(KEYS))


def check_queries(db: Connection, twin: Connection) -> None:
    for query in random.sample(QUERIES, 4):
        sql = query.format(
            A=draw_condition("a"), B=draw_condition("b"), negate=random.choice(["", "NOT"]),
            join=random.choice(["INNER", "LEFT"] + ["RIGHT", "FULL"] * (RELEASE >= 39)),
            link=random.choice(["a.n = b.n", "a.n = b.id", "a.tag = b.tag", "(a.id = b.n OR a.n = b.team)"]),
            compound=random.choice(["UNION", "UNION ALL", "EXCEPT", "INTERSECT"]))
        expect("each plan gives the same answer", Counter(db.query(sql)), Counter(twin.query(sql)), sql)
