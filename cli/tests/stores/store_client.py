"""The client of `stores.py`. It takes the place of a new scenario's `client.py`."""

import json
import socket
import sys

stream = None
for line in sys.stdin:
    operation = json.loads(line)
    try:
        stream = stream or socket.create_connection((sys.argv[1], 8080)).makefile("rw")
        print(operation["key"], operation["value"] or "", file=stream, flush=True)
        reply = stream.readline()
        if not reply.endswith("\n"):
            raise ConnectionResetError
        result = {"type": "ok", "value": reply[:-1] or None}
    except OSError as error:
        result = {"type": "info" if stream else "fail", "error": repr(error)}
        stream = None
    print(json.dumps(result), flush=True)
