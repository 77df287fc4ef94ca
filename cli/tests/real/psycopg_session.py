"""A session of psycopg 3 on the server that PGHOST and PGPORT name."""

from datetime import date, datetime, timedelta, timezone
from decimal import Decimal

import psycopg

ROW = (1, 2.5, "it's \t é", True, datetime(1999, 12, 31, 23, 59, 59, 250000))
ZONED = datetime(2024, 5, 6, 7, 8, tzinfo=timezone(timedelta(hours=2)))
OTHERS = (Decimal("-12345678901234567890.0050"), Decimal("0.00"), Decimal("1e-9"), date(1969, 7, 20), ZONED)


def main() -> None:
    with psycopg.connect() as first, psycopg.connect() as second:
        first.execute("CREATE TABLE t (id integer PRIMARY KEY, r real, s text, b boolean, w timestamp)")
        # After five executions, psycopg prepares a statement.
        first.cursor().executemany("INSERT INTO t VALUES (%s, %s, %s, %s, %s)", [(n, *ROW[1:]) for n in range(10)])
        with first.cursor().copy("COPY t FROM STDIN") as copy:
            copy.write_row((10, *ROW[1:]))
        first.commit()
        for binary in (False, True):
            rows = first.execute("SELECT * FROM t WHERE id IN (%s, 10) AND w = %s", (1, ROW[4]), binary=binary)
            assert rows.fetchall() == [ROW, (10, *ROW[1:])]
            for value in OTHERS:
                assert first.execute("SELECT %t, %b", (value, value), binary=binary).fetchone() == (value, value)
        # psycopg leaves the type of a string open.
        earlier = first.execute("SELECT least(now(), %s), %s::timestamp", 2 * [ZONED.isoformat()]).fetchone()
        assert earlier == (datetime(2024, 5, 6, 5, 8), datetime(2024, 5, 6, 7, 8))
        for connection in (first, second):
            connection.execute("UPDATE t SET s = %s WHERE id = 1", (None,))
        second.commit()
        try:
            first.commit()
        except psycopg.errors.SerializationFailure:
            first.execute("DELETE FROM t")
            # This sends DEALLOCATE ALL.
            first.rollback()
            assert first.execute("SELECT count(*), count(s) FROM t").fetchone() == (11, 10)
            print("ok")


main()
