"""Changes users and roles, and uses them (etcd's manual, "Role-based access control" and "Authentication design")."""

import random
from itertools import count

from etcd_gateway import ROOT, ask, encoded, refusal
from etcd_history import History, expect
from etcd_upkeep import ALARMED
from guarantees import Guarantee

STORED = Guarantee("a role has the permissions that it was granted")
if ROOT:
    ENFORCED = Guarantee("a user may do exactly what its role permits")
    ENFORCED_IN_ALARM = Guarantee("a delete needs its permission in a run with a space alarm")

KEYS = [encoded(f"guarded/{number}") for number in range(2)]
NUMBERS = count()


class Account:
    """A user, and a role of the same name."""

    def __init__(self, member: str) -> None:
        self.name = f"user{next(NUMBERS)}"
        self.has_role = True
        self.permissions: dict[str, str] = {}
        ask(member, "auth/role/add", name=self.name)
        ask(member, "auth/user/add", name=self.name, password="secret")
        ask(member, "auth/user/grant", user=self.name, role=self.name)

    def change(self, member: str) -> None:
        key = random.choice(KEYS)
        draw = random.random()
        if not self.has_role:
            self.has_role = True
            ask(member, "auth/user/grant", user=self.name, role=self.name)
        elif draw < 0.2:
            self.has_role = False
            ask(member, "auth/user/revoke", name=self.name, role=self.name)
        elif draw < 0.6 and key in self.permissions:
            del self.permissions[key]
            ask(member, "auth/role/revoke", role=self.name, key=key)
        else:
            self.permissions[key] = random.choice(["READ", "WRITE", "READWRITE"])
            ask(member, "auth/role/grant", name=self.name, perm={"key": key, "permType": self.permissions[key]})

    def check(self, member: str) -> None:
        stored = ask(member, "auth/role/get", role=self.name).get("perm", [])
        expect(STORED, {it["key"]: it.get("permType", "READ") for it in stored}, self.permissions, member=member)
        if not ROOT:
            return
        key = random.choice(KEYS)
        path, needed = random.choice([("kv/range", "READ"), ("kv/put", "WRITE"), ("kv/deleterange", "WRITE")])
        permitted = self.has_role and needed in self.permissions.get(key, "")
        denied = refusal(member, path, "permission denied", f"{self.name}:secret", key=key)
        enforced = ENFORCED_IN_ALARM if path == "kv/deleterange" and ALARMED.is_set() else ENFORCED
        enforced.check(denied != permitted, member=member, path=path, denied=denied, account=vars(self))


ACCOUNTS: list[Account] = []


def administer(member: str, history: History) -> None:
    if len(ACCOUNTS) < 2:
        ACCOUNTS.append(Account(member))
    account = random.choice(ACCOUNTS)
    if random.random() < 0.6:
        account.check(member)
        return
    # A change of unknown outcome retires the account.
    ACCOUNTS.remove(account)
    account.change(member)
    ACCOUNTS.append(account)
