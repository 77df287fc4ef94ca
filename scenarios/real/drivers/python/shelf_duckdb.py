"""Serves one DuckDB file, with a thread for each connection. A request and its answer are lines of JSON.

The first argument holds the options of `ATTACH`. Each further one is a setting, as `NAME=VALUE`.
"""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from queue import SimpleQueue
from typing import Any

import duckdb  # type: ignore[import]

OFFLINE = ["autoinstall_known_extensions=false", "autoload_known_extensions=false"]
UNKNOWN_OPTION = re.compile("Parser Error|Binder Error|Not implemented|httpfs|storage version", re.IGNORECASE)
events: "SimpleQueue[socket.socket | str]" = SimpleQueue()


def connect(path: str) -> Any:
    database = duckdb.connect(path)
    for setting in OFFLINE + sys.argv[2:]:
        name, value = setting.split("=")
        # An older release lacks some settings.
        with suppress(Exception):
            database.execute(f"SET {name} = '{value}'")
    return database


def open_store() -> Any:
    if sys.argv[1] != "none":
        database = connect(":memory:")
        try:
            database.execute(f"ATTACH 'store.db' AS store ({sys.argv[1]})")
            return database
        except Exception as error:
            database.close()
            if not UNKNOWN_OPTION.search(str(error)):
                raise
            print(f"without options: {error}", flush=True)
    return connect("store.db")


def perform(cursor: Any, statement: str, patience: float) -> object:
    if " INDEX " in statement:
        print(statement, flush=True)
    if statement == "reopen":
        events.put(statement)
        return []
    if statement == "second process":
        program = f"import sys; sys.path[:] = {sys.path}; import duckdb; duckdb.connect('store.db')"
        return [[subprocess.run([sys.executable, "-c", program], capture_output=True, text=True).stderr]]
    if not patience or not hasattr(cursor, "interrupt"):
        return cursor.execute(statement).fetchall()
    timer = threading.Timer(patience, cursor.interrupt)
    timer.start()
    try:
        return cursor.execute(statement).fetchall()
    finally:
        timer.cancel()
        timer.join()


def serve(client: socket.socket, cursor: Any, fatal: list[str]) -> None:
    with suppress(Exception):
        cursor.execute("USE store")
    with suppress(OSError), client, client.makefile() as requests:
        for line in filter(str.strip, requests):
            rows, error = None, ""
            try:
                rows = perform(cursor, *json.loads(line))
            except Exception as cause:
                # The errors that follow a fatal one are only its consequences.
                error = fatal[0] if fatal else str(cause) or repr(cause)
            # After a failed sync, the page cache may hold what the disk lacks. So the machine must restart.
            if re.search("f(data)?sync", error):
                print(error, flush=True)
                os._exit(1)
            client.sendall(json.dumps([rows, error], default=str).encode() + b"\n")
            # A fatal error invalidates the database until it is opened again ("Crashes").
            if re.search("FATAL|has been invalidated", error):
                fatal.append(error)
                events.put("reopen")
                break
    cursor.close()


def accept(listener: socket.socket) -> None:
    while True:
        events.put(listener.accept()[0])


def serve_all(database: Any) -> str:
    """Serves until an event demands a clean close, and returns that event."""
    sessions = []
    fatal: list[str] = []
    while not isinstance(event := events.get(), str):
        thread = threading.Thread(target=serve, args=(event, database.cursor(), fatal))
        thread.start()
        sessions.append((event, thread))
    for client, _ in sessions:
        with suppress(OSError):
            client.shutdown(socket.SHUT_RDWR)
    for _, thread in sessions:
        thread.join()
    database.close()
    return event


signal.signal(signal.SIGTERM, lambda *_: events.put("stop"))
threading.Thread(target=accept, args=(socket.create_server(("", 7000)),), daemon=True).start()
while True:
    store = open_store()
    print("opened", flush=True)
    if serve_all(store) == "stop":
        break
