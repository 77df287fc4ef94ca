"""Says what a request must answer, and which events it must cause (etcd's manual, "etcd API": "Key-Value API")."""

import operator
from base64 import b64decode
from functools import partial
from typing import Any

from etcd_history import History

FIELDS = {"KEY": "key", "VALUE": "value", "VERSION": "version", "CREATE": "create_revision", "MOD": "mod_revision",
          "LEASE": "lease"}
RELATIONS = {"EQUAL": operator.eq, "NOT_EQUAL": operator.ne, "LESS": operator.lt, "GREATER": operator.gt}


def field(pair: Any, name: str) -> Any:
    return b64decode(pair.get(name, "")) if name in ("key", "value") else int(pair.get(name, 0))


def covers(request: Any, pair: Any) -> bool:
    if "range_end" not in request:
        return bool(request["key"] == pair["key"])
    end = b64decode(request["range_end"])
    return bool(field(request, "key") <= field(pair, "key") and (end == b"\0" or field(pair, "key") < end))


def bare(answer: Any) -> Any:
    """Removes headers, and the empty fields that the gateway leaves out."""
    if isinstance(answer, list):
        return [bare(item) for item in answer]
    if isinstance(answer, dict):
        empty: list[object] = [None, False, "0", []]
        return {name: bare(value) for name, value in answer.items() if name != "header" and value not in empty}
    return answer


class Model:
    """Runs one request on a revision. Each method also takes the real answer, but only to order ties."""

    def __init__(self, history: History, revision: int) -> None:
        self.history = history
        self.before = history.state(revision)
        self.state = dict(self.before)
        self.revision = str(revision + 1)
        self.events: list[Any] = []

    @staticmethod
    def select(request: Any, state: Any) -> list[Any]:
        return [state[key] for key in sorted(state, key=b64decode) if covers(request, state[key])]

    def range(self, request: Any, real: Any) -> Any:
        pairs = self.select(request, self.history.state(request["revision"]) if "revision" in request else self.state)
        count = str(len(pairs))
        if request.get("count_only"):
            return {"count": count}
        for name in ("mod_revision", "create_revision"):
            low, high = request.get(f"min_{name}", 0), request.get(f"max_{name}", 2**63)
            pairs = [pair for pair in pairs if low <= field(pair, name) <= high]
        if "sort_target" in request:
            places = {pair["key"]: place for place, pair in enumerate(real.get("kvs", []))}
            pairs.sort(key=lambda pair: places.get(pair["key"], len(places)))
            target = partial(field, name=FIELDS[request["sort_target"]])
            pairs.sort(key=target, reverse=request["sort_order"] == "DESCEND")
        if request.get("keys_only"):
            pairs = [pair | {"value": None} for pair in pairs]
        limit = request.get("limit", len(pairs))
        return {"count": count, "kvs": pairs[:limit], "more": len(pairs) > limit}

    def put(self, request: Any, real: Any) -> Any:
        old = self.state.get(request["key"], {})
        if not old and ("ignore_value" in request or "ignore_lease" in request):
            return {"error": "key not found"}
        pair = bare({
            "key": request["key"],
            "value": (old if "ignore_value" in request else request).get("value"),
            "lease": (old if "ignore_lease" in request else request).get("lease"),
            "version": str(field(old, "version") + 1),
            "create_revision": old.get("create_revision", self.revision),
            "mod_revision": self.revision,
        })
        self.state[pair["key"]] = pair
        self.events.append({"kv": pair})
        return {"prev_kv": old if old and request.get("prev_kv") else None}

    def delete_range(self, request: Any, real: Any) -> Any:
        pairs = self.select(request, self.state)
        for pair in pairs:
            del self.state[pair["key"]]
            self.events.append({"type": "DELETE", "kv": {"key": pair["key"], "mod_revision": self.revision}})
        return {"deleted": str(len(pairs)), "prev_kvs": pairs if request.get("prev_kv") else None}

    def holds(self, comparison: Any) -> bool:
        """Even a nested comparison sees the store as it was before the transaction. A missing key has no value."""
        name = FIELDS[comparison["target"]]
        pairs = self.select(comparison, self.before)
        if not pairs and name == "value":
            return False
        relation = RELATIONS[comparison["result"]]
        return all(relation(field(pair, name), field(comparison, name)) for pair in pairs or [{}])

    def txn(self, request: Any, real: Any) -> Any:
        succeeded = all(map(self.holds, request["compare"]))
        responses = []
        real_parts = real.get("responses", []) + [{}] * len(request["success"] + request["failure"])
        for operation, real_part in zip(request["success" if succeeded else "failure"], real_parts):
            [(name, part)] = operation.items()
            kind = name.removeprefix("request_")
            answer = getattr(self, kind)(part, real_part.get(f"response_{kind}", {}))
            responses.append({f"response_{kind}": answer})
        return {"succeeded": succeeded, "responses": responses}
