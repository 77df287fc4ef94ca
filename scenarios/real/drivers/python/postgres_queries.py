"""Features whose answer has a second source."""

import random
import time
from string import Template

from guarantees import Guarantee
from postgres_session import Rows, Session
from postgres_swarm import INDEXES, SQL, USED_INDEXES, reach

AGREE = Guarantee("two ways give the same rows")
DELIVERS = Guarantee("a listener gets the committed notifications, in order")
PLAIN = "SET LOCAL enable_seqscan = on; SET LOCAL enable_indexscan = off; SET LOCAL enable_bitmapscan = off"
SWITCHES = """bitmapscan indexscan indexonlyscan hashjoin mergejoin hashagg sort material partitionwise_join
    partitionwise_aggregate partition_pruning""".split()
PARALLEL = "parallel_setup_cost parallel_tuple_cost min_parallel_table_scan_size min_parallel_index_scan_size".split()


def read_again(db: Session, query: str, way: str) -> Rows:
    if way == "an exported snapshot":
        snapshot = db.perform("SELECT pg_export_snapshot()")
        other = Session(f"{db.name} import")
        try:
            return other.run(f"BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{snapshot}'; {query}")
        finally:
            # The snapshot ends with its exporter. That error then replaces the one of the import.
            db.run("SELECT")
    if way == "a parallel plan":
        return db.run("".join(f"SET LOCAL {cost} = 0;" for cost in PARALLEL) + query)
    if way == "a backward cursor":
        return db.run(f"DECLARE c SCROLL CURSOR FOR {query}; MOVE ALL c; FETCH BACKWARD ALL c")[::-1]
    holds = way == "a held cursor"
    rows = db.run(f"DECLARE c NO SCROLL CURSOR {'WITH HOLD' * holds} FOR {query}; FETCH 3 c" + "; COMMIT" * holds)
    time.sleep(random.uniform(0, 0.1))
    return rows + db.run("FETCH ALL c")


def compare_plans(db: Session) -> None:
    """One snapshot gives one answer, whatever the plan ("Query Planning", "Parallel Query", "DECLARE")."""
    condition = Template(INDEXES[random.choice(USED_INDEXES)]).substitute(
        a=random.randrange(700), b=random.randrange(700))
    query = random.choice(SQL["queries"]).replace("$rows", f"(SELECT * FROM items WHERE {condition}) a")
    expected = db.run(f"BEGIN ISOLATION LEVEL REPEATABLE READ; CLOSE ALL; {PLAIN}; {query}")
    time.sleep(random.uniform(0, 0.04))
    plan = "".join(f"SET LOCAL enable_{switch} = {random.random() < 0.7};" for switch in SWITCHES)
    db.run(f"{plan} SET LOCAL enable_seqscan = {random.random() < 0.2}")
    way = random.choice(["an exported snapshot", "a parallel plan", "a backward cursor", "a held cursor",
                         *["a cursor"] * 6])
    rows = read_again(db, query, way)
    AGREE.check(rows == expected, query=query, way=way, plan=plan, differences=sorted({*rows} ^ {*expected})[:9])
    reach(f"{way} answers")
    db.run("COMMIT")


def notify(db: Session) -> None:
    """Only a commit delivers notifications, and they keep their order ("NOTIFY")."""
    channel = f"c{random.getrandbits(40)}"
    listener = Session(f"{db.name} listener")
    listener.run(f"LISTEN {channel}")
    expected = []
    for number in range(12):
        outcome = random.choice(["COMMIT", "COMMIT", "ROLLBACK"])
        padded = f"rpad('{number}', {random.choice([2, 7000])})"
        db.run(f"""BEGIN; SAVEPOINT s; NOTIFY {channel}, 'undone'; ROLLBACK TO s;
            SELECT pg_notify('{channel}', {padded}); {outcome}""")
        expected += [str(number)] * (outcome == "COMMIT")
        listener.run(random.choice(["BEGIN", "COMMIT"]))
        time.sleep(0.02)
    deadline = time.monotonic() + 2
    while len(listener.notifications) < len(expected) and time.monotonic() < deadline:
        time.sleep(0.02)
        listener.run("COMMIT")
    received = [payload.strip() for payload in listener.notifications]
    DELIVERS.check(received == expected, received=received, expected=expected)
