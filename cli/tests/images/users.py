"""Runs as root in a container. Each assertion also holds on Linux, with Docker's capabilities."""

import os
from collections.abc import Callable


def is_refused(call: Callable[[], object]) -> bool:
    try:
        call()
    except PermissionError:
        return True
    return False


def create(path: str, mode: int, user: int, group: int) -> None:
    open(path, "w").close()
    os.chown(path, user, group)
    os.chmod(path, mode)


os.umask(0)
os.mkdir("sticky", 0o1777)
os.mkdir("team")
os.chown("team", 0, 50)
os.chmod("team", 0o2770)
create("sticky/open", 0o666, 0, 0)
create("secret", 0o000, 8, 8)
open("secret").close()
assert not os.access("secret", os.X_OK), "even root needs a bit to execute"

os.seteuid(7)
assert is_refused(lambda: open("secret")), "the capabilities rest with the effective id"
os.seteuid(0)

os.setgroups([60, 50])
os.setgid(9)
os.setuid(7)
assert (os.getresuid(), os.getresgid(), os.getgroups()) == ((7, 7, 7), (9, 9, 9), [50, 60])
assert is_refused(lambda: os.setuid(0))
assert is_refused(lambda: os.setgroups([]))
assert is_refused(lambda: open("secret"))
assert is_refused(lambda: os.unlink("sticky/open"))
assert is_refused(lambda: os.chmod("sticky/open", 0o600))
os.utime("sticky/open")

open("team/own", "w").close()
assert (os.stat("team/own").st_uid, os.stat("team/own").st_gid) == (7, 50)
os.chown("team/own", -1, 60)
assert is_refused(lambda: os.chown("team/own", 8, -1))
assert is_refused(lambda: os.chown("team/own", -1, 61))
