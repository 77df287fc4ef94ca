"""A session of PostgreSQL that returns rows. It first ends any earlier session of its name."""

import random
import time
from string import Template
from struct import pack, unpack_from

from postgres_wire import VERSION_3, ServerError
from remote import Connection

Rows = list[tuple[str, ...]]
LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]
# An older server refuses newer syntax, names and values with these codes ("PostgreSQL Error Codes").
UNKNOWN = ("42601", "42883", "42704", "42809", "0A000", "22023")
KNOWS_ALL = 180000


def parse_row(body: bytes) -> tuple[str, ...]:
    values = []
    position = 2
    while position < len(body):
        start = position + 4
        position = start + max(unpack_from(">i", body, position)[0], 0)
        values.append(body[start:position].decode())
    return tuple(values)


class Session:
    def __init__(self, name: str, database: str = "postgres", host: str = "postgres", timeout: float = 1.5) -> None:
        self.name = name
        self.text = ""
        self.notifications: list[str] = []
        self.connection = Connection(host, 5432, timeout)
        words = f"user\0postgres\0database\0{database}\0application_name\0{name}\0\0"
        self.exchange(b"", pack(">i", VERSION_3) + words.encode())
        # An earlier session may still commit. It holds this lock until it has ended ("Advisory Locks").
        self.version = int(self.run(f"""
            SELECT pg_terminate_backend(pid) FROM pg_stat_get_activity(NULL)
                WHERE application_name = '{name}' AND pid <> pg_backend_pid();
            SELECT pg_advisory_lock(0, hashtext('{name}')); SHOW server_version_num""")[0][0])
        self.settle(name)

    def exchange(self, kind: bytes, body: bytes) -> Rows:
        """Sends a message, and returns the rows of its last result ("Message Flow")."""
        self.connection.send(kind + pack(">i", len(body) + 4) + body)
        rows: Rows = []
        error = None
        while kind != b"Z":
            kind, length = unpack_from(">ci", self.connection.read(5))
            body = self.connection.read(length - 4)
            if kind == b"T":
                rows = []
            elif kind == b"D":
                rows.append(parse_row(body))
            elif kind == b"A":
                self.notifications.append(body[4:].decode().split("\0")[1])
            elif kind == b"E" and b"\0VERROR\0" not in body:
                raise ConnectionError(ServerError(body))
            elif kind == b"E":
                error = ServerError(body)
        if error:
            raise error
        return rows

    def run(self, text: str) -> Rows:
        self.text = text
        return self.exchange(b"Q", text.encode() + b"\0")

    def perform(self, script: str, **values: object) -> str:
        """Sends each statement alone, so that other sessions get in between. Returns the last value."""
        last = "NULL"
        for text in script.split(";"):
            rows = self.run(Template(text).substitute(values, last=last))
            last = rows[0][0] if rows else last
            time.sleep(random.uniform(0, 0.01))
        return last

    def lacks(self, error: ServerError) -> bool:
        return self.version < KNOWS_ALL and error.sqlstate in UNKNOWN

    def run_if_known(self, text: str) -> Rows:
        try:
            return self.run(text)
        except ServerError as error:
            if not self.lacks(error):
                raise
            return []

    def settle(self, pattern: str, delay: float = 0) -> None:
        """A prepared transaction's name starts with its decision, so any later session can carry that out."""
        time.sleep(random.uniform(0, delay))
        for (gid,) in self.run(f"SELECT gid FROM pg_prepared_xact() WHERE gid LIKE '%:{pattern}'"):
            self.run(f"{gid.split(':')[0]} PREPARED '{gid}'")
