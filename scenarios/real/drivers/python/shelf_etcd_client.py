"""Performs Seedbed's `get` and `put` as a user who logs in. Usage: `MEMBER`."""

import json
import sys
from base64 import b64decode

from etcd_gateway import ask, encoded

for line in sys.stdin:
    operation = json.loads(line)
    result: dict[str, object] = {"type": "ok", "value": None}
    try:
        if operation["f"] == "put":
            ask(sys.argv[1], "kv/put", key=encoded(operation["key"]), value=encoded(operation["value"]))
        else:
            for pair in ask(sys.argv[1], "kv/range", key=encoded(operation["key"])).get("kvs", []):
                result["value"] = b64decode(pair["value"]).decode()
    except OSError as error:
        result = {"type": "info", "error": str(error)}
    print(json.dumps(result), flush=True)
