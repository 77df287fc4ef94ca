"""A stand-in for your application. It charges each order once, however often a client asks."""

import json
import os
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg

SCHEMA = "CREATE TABLE IF NOT EXISTS charges (order_id text)"
# Remove this line, and `seedbed test` finds an order that is charged twice.
SCHEMA += "; CREATE UNIQUE INDEX IF NOT EXISTS one_charge ON charges (order_id)"


class Handler(BaseHTTPRequestHandler):
    def answer(self) -> None:
        try:
            with psycopg.connect(os.environ["DATABASE_URL"], connect_timeout=2) as database:
                if self.command == "PUT":
                    database.execute("INSERT INTO charges VALUES (%s) ON CONFLICT DO NOTHING", [self.path[1:]])
                orders = [order for (order,) in database.execute("SELECT order_id FROM charges")]
        except psycopg.Error as error:
            self.send_error(503, explain=str(error))
            return
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(orders).encode())

    do_GET = do_PUT = answer


def create_tables() -> None:
    while True:
        try:
            with psycopg.connect(os.environ["DATABASE_URL"], connect_timeout=2) as database:
                database.execute(SCHEMA)
            return
        except psycopg.OperationalError as error:
            # A restart may come while the database is away.
            print(error)
            time.sleep(0.5)


create_tables()
ThreadingHTTPServer(("0.0.0.0", 8000), Handler).serve_forever()
