"""Compares generated expressions between Seedbed and PostgreSQL: values, types and errors.

Usage: expressions.py SEEDBED_DSN POSTGRES_DSN [SEED [COUNT]]

An expression is built from literals, and from smaller ones on which both agree. So each difference has one cause.
"""

import random
import re
import sys
from collections import Counter
from dataclasses import dataclass
from typing import Any

import psycopg

TYPES = {16: "boolean", 20: "integer", 21: "integer", 23: "integer", 25: "text", 700: "real", 701: "real", 1042: "text",
         1043: "text", 1082: "date", 1114: "timestamp", 1184: "timestamptz", 1700: "numeric"}
FLOAT8 = 701
# The types of PostgreSQL that Seedbed holds as others: smallint, float4 and char(n).
NARROW_TYPES = {21, 700, 1042}
# The letter of a placeholder, and the types that it mostly gets.
FAMILIES = {"b": ["boolean"], "i": ["integer"], "n": ["integer", "numeric", "numeric", "real"], "s": ["text"],
            "d": ["date", "timestamp", "timestamptz"]}
WORDS = {
    "T": "boolean;int;bigint;smallint;float8;real;numeric;numeric(5,2);numeric(3);numeric(4,-1);numeric(2,3);text;"
         "varchar(3);char(4);date;timestamp;timestamp(0);timestamp(2);timestamptz".split(";"),
    "F": "century decade year isoyear quarter month week day dow isodow doy hour minute second epoch".split(),
    "A": "+ - * / %".split(),
    "C": ["=", "<>", "<", "<=", ">", ">=", "IS DISTINCT FROM", "IS NOT DISTINCT FROM"],
    "I": ["IS NULL", "IS NOT NULL", "ISNULL", "NOTNULL"],
    "L": ["LIKE", "ILIKE", "NOT LIKE", "NOT ILIKE"],
    "M": "abs ceil floor round sqrt -".split(),
    "V": "coalesce nullif greatest least concat".split(),
    "S": "length lower upper trim".split(),
    "G": "sum avg min max count".split(),
    "K": [str(number) for number in range(-3, 8)],
}
# All {x} of one form are of one family.
FORMS = 3 * ["{n} {A} {n}", "{x}::{T}", "{M}({n})"] + [
    "CAST({n} AS {T})", "{K} {A} {K} {A} {n}", "round({n}, {K})", "mod({n}, {n})", "{x} {C} {x}", "{x} {I}",
    "{x} BETWEEN {x} AND {x}", "{x} NOT IN ({x}, {x})", "{V}({x}, {x})", "CASE WHEN {b} THEN {x} ELSE {x} END",
    "CASE {x} WHEN {x} THEN {n} END", "NOT {b} AND {b} OR {b}", "{b} IS NOT TRUE", "{s} || {x}", "{s} {L} {s}",
    "{S}({s})", "replace({s}, {s}, {s})", "substring({s} FROM {K} FOR {K})", "substring({s} FOR {K})",
    "substr({s}, {i})", "extract({F} FROM {d})", "extract({F} FROM {d})", "{d} + {i}", "{d} - {i}", "{d} - {d}",
    "(SELECT {G}(v) FROM (VALUES ({n}), ({n}), ({n})) t (v))",
    "(SELECT count(DISTINCT v) FROM (VALUES ({x}), ({x}), ({x})) t (v))",
    "(SELECT k FROM (VALUES (1, {x}), (2, {x}), (3, {x})) t (k, v) ORDER BY v DESC, k LIMIT 1)",
]
TEXTS = ["", " ", "a", "Abc", "abc ", " a b ", "%", "a%", "_B_", "%c", "a\\", "\\%", "é", "École", "it's", "1", "2.5"]
ODD_NUMBERS = ["0", "-0.0", " 7 ", "+5", ".5", "5.", "1e3", "1.50e-2", "1e400", "1e-400", "1e308", "5e-324", "NaN",
               "1x", "1_000", "0x1f", "", "2147483647", "-2147483648", "9223372036854775807", "9223372036854775808"]

# PostgreSQL's errors where Seedbed has a result. sql/src/lib.rs lists each difference.
LISTED_ERRORS = {
    "64 bits": r"(integer|smallint) out of range|out of range for type (integer|smallint)"
               r"|function substr\(\w+( varying)?, bigint\)|exist: (date . bigint|bigint \+ date)"
               r"|cast type (bigint to boolean|boolean to (bigint|smallint))",
    "open types": r"is not unique|function (sum|avg)\(text\)",
    "more signatures": r"function round\(double precision, integer\)|function mod\(.*double precision"
                       r"|exist: (double precision %|.* % double precision)|function (min|max)\(boolean\)",
}


@dataclass(frozen=True)
class Answer:
    """The value of an expression with its type, or an error."""

    value: bytes | None = None
    oid: int = 0
    sqlstate: str = ""
    message: str = ""

    def agrees(self, other: "Answer") -> bool:
        # Class 42 has several states for a wrong type.
        if self.sqlstate.startswith("42") and "42601" not in (self.sqlstate, other.sqlstate):
            return other.sqlstate.startswith("42")
        # All three mean an invalid date.
        if {self.sqlstate, other.sqlstate} <= {"22007", "22008", "22009"}:
            return True
        return (self.value, TYPES.get(self.oid), self.sqlstate) == (other.value, TYPES.get(other.oid), other.sqlstate)


def ask(connection: psycopg.Connection[Any], expression: str, binary: bool = False) -> Answer:
    try:
        result = connection.execute(f"SELECT {expression}".encode(), binary=binary).pgresult
    except psycopg.Error as error:
        if error.sqlstate is None:
            raise
        return Answer(sqlstate=error.sqlstate, message=error.diag.message_primary or "")
    assert result is not None
    return Answer(result.get_value(0, 0), result.ftype(0))


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def digits() -> str:
    return "".join(random.choices("00123455567899", k=random.choice([1, 1, 1, 2, 2, 3, 5, 9, 21])))


def number_text() -> str:
    fraction = random.choice(["", ".5", "." + digits(), "." + digits(), f".{digits()}e{random.randint(-25, 25)}"])
    return random.choice(["", "", "-"]) + digits() + fraction


def time_text() -> str:
    year = random.choice([1, 69, 70, 1900, 1969, 1999, 2000, 2024, 9999, random.randint(0, 3000)])
    month, day = random.randint(1, 13), random.randint(1, 31)
    date = random.choice([f"{year:04}-{month:02}-{day:02}", f"{year}/{month}/{day}", f"{year:04}{month:02}{day:02}",
                          f"{month:02}-{day:02}-{year % 100:02}", f"{month}/{day}/{year}", f"{month}.{day}.{year}"])
    clock = f"{random.choice(' T')}{random.randint(0, 24):02}:{random.randint(0, 60):02}"
    seconds = random.choice(["", ":60", ":59.9999995", f":{random.randint(0, 59):02}.{digits()}"])
    zone = random.choice(["", "", "", "Z", " UTC", "+00:00", "-08", "+0530", " -3:30", "+16"])
    return random.choice([date, date + clock + seconds + zone, date + clock + seconds + zone])


def literal(of: str) -> str:
    if of == "text":
        return quoted(random.choice(TEXTS)) + random.choice(["", "::text"])
    if of == "boolean":
        word = random.choice(["t", "TRU", " yes ", "of", "o", "n", "0", "1", "2", ""])
        return random.choice(["true", "false", "NULL::boolean", f"boolean {quoted(word)}"])
    if of in FAMILIES["d"]:
        return f"{of} {quoted(time_text())}"
    name = "float8" if of == "real" else of
    if random.random() < 0.15:
        return random.choice([*map(quoted, ODD_NUMBERS), "NULL"]) + f"::{name}"
    if of == "integer":
        return random.choice(["", "-"]) + digits()
    return number_text() + ("::float8" if of == "real" else "")


def compound(pools: dict[str, list[str]]) -> str:
    family = random.choice("bnnnsd")

    def fill(placeholder: re.Match[str]) -> str:
        letter = placeholder[1].replace("x", family)
        if letter in WORDS:
            return random.choice(WORDS[letter])
        # A few operands have a wrong type or none.
        if random.random() < 0.02:
            return random.choice(["NULL", quoted(number_text())])
        of = random.choice(list(pools) if random.random() < 0.03 else FAMILIES[letter])
        return f"({random.choice(pools[of])})"

    return re.sub(r"\{(.)\}", fill, random.choice(FORMS))


def judge(expression: str, ours: Answer, theirs: Answer, postgres: psycopg.Connection[Any]) -> str:
    if ours.agrees(theirs):
        return "same error" if ours.sqlstate else "same value"
    if ours.sqlstate == "0A000":
        return "unsupported"
    if ours.sqlstate == "54000":
        return "listed: limit"
    for name, pattern in LISTED_ERRORS.items():
        if re.search(pattern, theirs.message):
            return f"listed: {name}"
    if expression == "abs(NULL)" or (re.match(r"CASE \(?(NULL|')", expression) and "exist: text =" in theirs.message):
        return "listed: open types"
    is_mixed_list = re.match(r'"(in|between)" does not take .*unknown', ours.message)
    if is_mixed_list or (re.search(" BETWEEN | NOT IN ", expression) and "syntax for type" in theirs.message):
        return "listed: one type"
    has_two_mistakes = ours.sqlstate == "42804" and theirs.sqlstate.startswith("22")
    if has_two_mistakes or (theirs.sqlstate == "22012" and re.search(r"NULL(::\w+\))?$", expression)):
        return "listed: order of errors"
    if ours.oid == theirs.oid == FLOAT8 and ours.value and theirs.value:
        return "listed: reals" if float(ours.value).hex() == float(theirs.value).hex() else "WRONG"
    # For these differences, PostgreSQL must agree once the expression says what Seedbed does.
    rewrites = [
        ("64 bits", re.search(r"\breal\)?$", expression), re.sub(r"\breal\b", "float8", expression)),
        ("64 bits", expression.startswith("(SELECT sum("), f"{expression}::bigint"),
        ("reals", "overflow" in theirs.message, expression.replace("avg(v)", "sum(v) / count(v)", 1)),
        ("no padding", TYPES.get(theirs.oid) == "text" and theirs.oid in NARROW_TYPES, f"({expression})::text"),
    ]
    for name, applies, rewritten in rewrites:
        if applies and ours.agrees(ask(postgres, rewritten)):
            return f"listed: {name}"
    return "WRONG"


def main(seedbed_dsn: str, postgres_dsn: str, seed: str = "0", count: str = "10000") -> int:
    random.seed(seed)
    seedbed = psycopg.connect(seedbed_dsn, autocommit=True)
    postgres = psycopg.connect(postgres_dsn, autocommit=True, options="-c timezone=UTC")
    pools = {of: [f"NULL::{of.replace('real', 'float8')}"] for of in TYPES.values()}
    verdicts: dict[str, str] = {}
    while len(verdicts) < int(count):
        is_literal = len(verdicts) < 300 or random.random() < 0.2
        expression = literal(random.choice(list(pools))) if is_literal else compound(pools)
        ours, theirs = ask(seedbed, expression), ask(postgres, expression)
        verdict = judge(expression, ours, theirs, postgres)
        if verdict == "same value" and ours.oid == theirs.oid:
            ours, theirs = ask(seedbed, expression, binary=True), ask(postgres, expression, binary=True)
            verdict = verdict if ours.agrees(theirs) else "WRONG"
        verdicts[expression] = verdict
        if verdict == "WRONG":
            print(f"{expression}\n  Seedbed:    {ours}\n  PostgreSQL: {theirs}")
        if verdict == "same value" and ours.value is not None and theirs.oid not in NARROW_TYPES:
            # Seedbed leaves the type of a choice among literals open.
            closed = f"({expression})::text" if TYPES[ours.oid] == "text" and not is_literal else expression
            pools[TYPES[ours.oid]] += [closed] if len(closed) < 150 else []
    totals = Counter(verdicts.values())
    for verdict, total in totals.most_common():
        print(f"{total:6} {verdict}")
    # Two servers that refuse everything would agree too.
    return int(totals["WRONG"] > 0 or totals["same value"] < len(verdicts) * 0.7)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
