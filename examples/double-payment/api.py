"""A payment service. A client may repeat a payment, and its order is still charged once."""

import argparse
import json
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import psycopg

Database = psycopg.Connection[tuple[Any, ...]]

IS_FIXED = os.environ.get("FIXED") == "yes"

SCHEMA = """
CREATE TABLE IF NOT EXISTS accounts (name text PRIMARY KEY, cents integer);
CREATE TABLE IF NOT EXISTS charges (account text, order_id text, cents integer);
"""


def create_account(database: Database, request: dict[str, Any]) -> None:
    database.execute(SCHEMA)
    database.execute("INSERT INTO accounts VALUES (%(account)s, %(cents)s)", request)


def pay(database: Database, request: dict[str, Any]) -> None:
    if IS_FIXED:
        # Without this lock, two attempts can both find that the order is new.
        database.execute("SELECT FROM accounts WHERE name = %(account)s FOR UPDATE", request)
    if database.execute("SELECT 1 FROM charges WHERE order_id = %(order)s", request).fetchone():
        return
    database.execute("INSERT INTO charges VALUES (%(account)s, %(order)s, %(cents)s)", request)
    database.execute("UPDATE accounts SET cents = cents - %(cents)s WHERE name = %(account)s", request)


def orders(database: Database, _: dict[str, Any]) -> list[str]:
    return [order for (order,) in database.execute("SELECT order_id FROM charges")]


def health(database: Database, _: dict[str, Any]) -> None:
    database.execute("SELECT 1")


ROUTES = {"/accounts": create_account, "/pay": pay, "/orders": orders, "/health": health}


class Handler(BaseHTTPRequestHandler):
    def answer(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        try:
            # The block is one transaction.
            with psycopg.connect(host=arguments.database, user="postgres", connect_timeout=2) as database:
                result = ROUTES[self.path](database, request)
        except psycopg.Error as error:
            self.send_error(503, explain=str(error))
            return
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(result).encode())

    do_GET = do_POST = answer


parser = argparse.ArgumentParser()
parser.add_argument("--database", required=True)
arguments = parser.parse_args()
ThreadingHTTPServer(("0.0.0.0", 8000), Handler).serve_forever()
