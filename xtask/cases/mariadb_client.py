"""Answers Seedbed's gets and puts from a table of MariaDB. Usage: `ADDRESS`."""

import json
import sys
from importlib import import_module

# The driver has no type annotations.
pymysql = import_module("pymysql")

cursor = None
for request in map(json.loads, sys.stdin):
    answer: dict[str, str | None] = {"type": "ok"}
    try:
        if cursor is None:
            cursor = pymysql.connect(host=sys.argv[1], database="test", autocommit=True).cursor()
            cursor.execute("CREATE TABLE IF NOT EXISTS pairs (name varchar(64) PRIMARY KEY, value text)")
        if request["f"] == "put":
            cursor.execute("REPLACE INTO pairs VALUES (%s, %s)", [request["key"], request["value"]])
        else:
            cursor.execute("SELECT max(value) FROM pairs WHERE name = %s", [request["key"]])
            [answer["value"]] = cursor.fetchone()
    except pymysql.Error as error:
        answer = {"type": "fail" if cursor is None else "info", "error": str(error)}
        cursor = None
    print(json.dumps(answer), flush=True)
