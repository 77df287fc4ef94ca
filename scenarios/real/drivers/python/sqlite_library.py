"""Calls SQLite's C interface. Python's own module needs functions that old releases lack."""

import ctypes
from collections.abc import Generator
from ctypes import byref, c_char_p, c_int64, c_void_p
from os import environ
from typing import Any

LIBRARY = ctypes.CDLL(environ["SHELF"] + "/lib/libsqlite3.so.0")
LIBRARY.sqlite3_errmsg.restype = c_char_p
LIBRARY.sqlite3_column_text.restype = c_char_p
LIBRARY.sqlite3_memory_used.restype = c_int64
LIBRARY.sqlite3_backup_init.restype = c_void_p
RELEASE: int = LIBRARY.sqlite3_libversion_number() // 1000 % 1000

# The numbers are those of "Result and Error Codes" and of sqlite3.h.
BUSY, LOCKED, NOMEM, INTERRUPT, IOERR, FULL, CANTOPEN, PROTOCOL, SCHEMA, CONSTRAINT = 5, 6, 7, 9, 10, 13, 14, 15, 17, 19
ROW, DONE = 100, 101
INTEGER, NULL = 1, 5
READ_WRITE_CREATE_URI = 0x46


class Refusal(Exception):
    def __init__(self, code: int, message: str) -> None:
        super().__init__(f"{message} (code {code})")
        self.code = code & 0xFF


class Connection:
    def __init__(self, uri: str) -> None:
        self.handle = c_void_p()
        # Some statements stay prepared, so that SQLite must notice each change of the schema.
        self.prepared: dict[str, c_void_p] = {}
        if code := LIBRARY.sqlite3_open_v2(uri.encode(), byref(self.handle), READ_WRITE_CREATE_URI, None):
            self.close()
            raise Refusal(code, f"cannot open {uri}")
        LIBRARY.sqlite3_extended_result_codes(self.handle, 1)

    def demand(self, code: int, doing: str) -> None:
        if code not in (0, ROW, DONE):
            raise Refusal(code, f"{LIBRARY.sqlite3_errmsg(self.handle).decode()} in {doing[:80]!r}")

    def read_column(self, statement: c_void_p, column: int) -> Any:
        kind = LIBRARY.sqlite3_column_type(statement, column)
        if kind == NULL:
            return None
        text = LIBRARY.sqlite3_column_text(statement, column)
        if text is None and LIBRARY.sqlite3_errcode(self.handle) & 0xFF == NOMEM:
            raise Refusal(NOMEM, "no memory for a column")
        return int(text) if kind == INTEGER else text.decode(errors="replace")

    def stream(self, sql: str) -> Generator[tuple[Any, ...], None, None]:
        statement = self.prepared.pop(sql, c_void_p())
        if not statement:
            self.demand(LIBRARY.sqlite3_prepare_v2(self.handle, sql.encode(), -1, byref(statement), None), sql)
        try:
            while (code := LIBRARY.sqlite3_step(statement)) == ROW:
                yield tuple(self.read_column(statement, at) for at in range(LIBRARY.sqlite3_column_count(statement)))
            self.demand(code, sql)
        finally:
            LIBRARY.sqlite3_reset(statement)
            if sql.startswith("SELECT") and len(self.prepared) < 20 and sql not in self.prepared:
                self.prepared[sql] = statement
            else:
                LIBRARY.sqlite3_finalize(statement)

    def query(self, sql: str) -> list[tuple[Any, ...]]:
        return list(self.stream(sql))

    def run(self, *scripts: str) -> None:
        for script in scripts:
            self.demand(LIBRARY.sqlite3_exec(self.handle, script.encode(), None, None, None), script)

    def in_transaction(self) -> bool:
        return not LIBRARY.sqlite3_get_autocommit(self.handle)

    def close(self) -> None:
        while self.prepared:
            LIBRARY.sqlite3_finalize(self.prepared.popitem()[1])
        LIBRARY.sqlite3_close_v2(self.handle)
        self.handle = c_void_p()
