"""The user, the scheduler, the machine and /proc."""

import os
import resource
import signal
import socket
import sys
import threading

from show import content, filled, new, pack, raw, run, show, show_filled, show_raw, spawn, status, unpack, until, zeros

PR_SET_NAME = 15
PR_GET_NAME = 16


def identity() -> None:
    for kind in ("uid", "gid"):
        me = raw(f"get{kind}")
        for who, number in (("me", me), ("another", me + 1)):
            show_raw(f"set{kind} to {who}", number)
            show_raw(f"setre{kind} to {who}", -1, number)
            show_raw(f"setres{kind} to {who}", number, -1, number)
            show(f"setfs{kind} to {who}", lambda: [raw(f"setfs{kind}", each) == me for each in (number, -1)])
        show_raw(f"set{kind} to nobody", -1)
        three = [pack("I", me + 1) for _ in range(3)]
        raw(f"getres{kind}", *three)
        show(f"every {kind}", lambda: (raw(f"gete{kind}") == me, [unpack("I", each) == (me,) for each in three]))
    show("getgroups", lambda: raw("getgroups") == len(os.getgroups()))
    show_raw("getgroups below zero", -1)
    show_raw("setgroups", 0)
    # The layout picks the effective and the permitted sets.
    show_filled("capget", "2I4x2I4x", pack("Ii", 0x20080522, 0), ...)
    show_raw("capset of nothing", pack("Ii", 0x20080522, 0), zeros(24))
    show_raw("capset of a capability", pack("Ii", 0x20080522, 0), pack("2I16x", 1, 1))
    header = zeros(8)
    show("capget tells its version", lambda: (raw("capget", header), hex(unpack("I", header)[0])))


def scheduling() -> None:
    # A host may allow its users more than Linux does by default.
    resource.setrlimit(resource.RLIMIT_NICE, (0, 0))
    resource.setrlimit(resource.RLIMIT_RTPRIO, (0, 0))
    core = min(os.sched_getaffinity(0))
    os.sched_setaffinity(0, [core])
    show("pinned", lambda: (os.sched_getaffinity(0) == {core}, filled("getcpu", "I", ...) == (core,)))
    show_raw("sched_setaffinity to no core", 0, 8, zeros(8))
    show_raw("sched_getaffinity too small", 0, 1, zeros(8))
    for policy in (os.SCHED_OTHER, os.SCHED_FIFO, os.SCHED_RR, os.SCHED_BATCH, 99):
        show_raw(f"sched_get_priority_min {policy}", policy)
        show_raw(f"sched_get_priority_max {policy}", policy)
    show_raw("sched_setscheduler to real time", 0, os.SCHED_FIFO, pack("i", 1))
    show_raw("sched_setscheduler", 0, os.SCHED_BATCH, zeros(4))
    show_raw("sched_getscheduler")
    show_raw("sched_setparam", 0, zeros(4))
    show_raw("sched_setparam out of range", 0, pack("i", 1))
    show_filled("sched_getparam", "i", 0, ...)
    show_raw("setpriority beyond the lowest", os.PRIO_PROCESS, 0, 99)
    show_raw("setpriority back up", os.PRIO_PROCESS, 0, 0)
    show_raw("getpriority", os.PRIO_PROCESS)
    show_raw("getpriority of no kind", 9)
    for kind in (2, 1, 5):
        show_raw(f"ioprio_set class {kind}", 1, 0, kind << 13 | 6)
    show_raw("ioprio_get of no kind", 9)
    status(spawn(lambda: show("inherited", lambda: (os.nice(0), os.sched_getscheduler(0), raw("ioprio_get", 1)))))


def machine() -> None:
    show("uname", lambda: (os.uname().sysname, os.uname().machine))
    uptime, total, free, unit = filled("sysinfo", "q24xQQ56xI4x", ...)
    show("sysinfo", lambda: (uptime >= 0, 0 < free <= total, unit))
    show("getrandom", lambda: (len(os.getrandom(300)), os.getrandom(16) != os.getrandom(16)))
    show_raw("getrandom unknown flag", zeros(1), 1, 64)
    show_raw("getrlimit unknown", 99, zeros(16))
    show_raw("prctl unknown", 9999)
    show("null", lambda: (content("/dev/null"), os.write(os.open("/dev/null", os.O_WRONLY), b"abc")))
    show("zero", lambda: os.read(os.open("/dev/zero", os.O_RDONLY), 3))


def own_descriptors() -> None:
    home = os.getcwd()
    file = new("a", b"abc")
    os.read(file, 1)
    reader, writer = os.pipe()
    for folder in ("/proc/self/fd", "/dev/fd"):
        show(f"list {folder}", lambda: sorted(os.listdir(folder)))
        show(f"file in {folder}", lambda: os.readlink(f"{folder}/{file}").removeprefix(home))
        show(f"reopen in {folder}", lambda: content(f"{folder}/{file}"))
        show(f"pipe in {folder}", lambda: os.readlink(f"{folder}/{reader}") == f"pipe:[{os.fstat(reader).st_ino}]")
        show(f"closed in {folder}", lambda: content(f"{folder}/99"))
    show("reopen a pipe", lambda: (os.write(os.open(f"/dev/fd/{writer}", os.O_WRONLY), b"p"), os.read(reader, 9)))
    os.rename("a", "b")
    show("renamed", lambda: os.readlink(f"/dev/fd/{file}").removeprefix(home))
    os.unlink("b")
    show("deleted", lambda: (os.readlink(f"/dev/fd/{file}").removeprefix(home), content(f"/dev/fd/{file}")))


def own_process() -> None:
    me = os.getpid()
    show("self", lambda: os.readlink("/proc/self") == str(me))
    show("exe", lambda: os.readlink("/proc/self/exe") == os.path.realpath(sys.executable))
    show("content of exe", lambda: os.read(os.open("/proc/self/exe", os.O_RDONLY), 4))
    new("a", b"A")
    show("cwd", lambda: (os.readlink("/proc/self/cwd") == os.getcwd(), content("/proc/self/cwd/a")))
    show("cmdline", lambda: content("/proc/self/cmdline").decode().split("\0") == [*sys.orig_argv, ""])
    raw("prctl", PR_SET_NAME, "a-name-that-is-too-long")
    show_filled("prctl name", "16s", PR_GET_NAME, ...)
    done = threading.Event()
    thread = threading.Thread(target=done.wait, daemon=True)
    thread.start()
    show("task", lambda: set(os.listdir("/proc/self/task")) == {str(me), str(thread.native_id)})
    fields = content("/proc/self/stat").decode().split()
    show("stat", lambda: (len(fields), fields[1], fields[2], fields[19]))
    numbers = [me, os.getppid(), os.getpgrp(), os.getsid(0)]
    show("numbers in stat", lambda: [int(fields[place]) for place in (0, 3, 4, 5)] == numbers)
    lines = content("/proc/self/status").decode().splitlines()
    values = {line.split(":")[0]: line.split()[1:] for line in lines}
    show("status", lambda: [values[key] for key in ("Name", "State", "Threads")])
    show("numbers in status", lambda: [int(values[key][0]) for key in ("Pid", "PPid")] == numbers[:2])
    show("user in status", lambda: values["Uid"] == [str(os.getuid())] * 4)
    show("memory in status", lambda: (int(values["VmRSS"][0]) > 0, values["VmRSS"][1]))
    done.set()


def other_process() -> None:
    child = spawn(signal.pause)

    def state() -> bytes:
        return content(f"/proc/{child}/stat").split()[2]

    show("listed", lambda: str(child) in os.listdir("/proc"))
    for number, letter in ((signal.SIGSTOP, b"T"), (signal.SIGCONT, b"S"), (signal.SIGKILL, b"Z")):
        os.kill(child, number)
        show(f"state {letter!r}", lambda: until(lambda: state() == letter))
    status(child)
    show("reaped", state)


def socket_table() -> None:
    listener = socket.create_server(("127.0.0.1", 0))
    address = f"0100007F:{listener.getsockname()[1]:04X}"
    rows = [line.split() for line in content("/proc/net/tcp").decode().splitlines()]
    row = next(row for row in rows if row[1] == address and row[3] == "0A")
    show("listener", lambda: (row[2], os.readlink(f"/proc/self/fd/{listener.fileno()}") == f"socket:[{row[9]}]"))


run(identity, scheduling, machine, own_descriptors, own_process, other_process, socket_table)
