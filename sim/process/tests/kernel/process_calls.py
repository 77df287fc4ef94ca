"""Processes and threads: their birth, programs, groups and end."""

import ctypes
import os
import select
import signal
import subprocess
import threading
import time
from collections.abc import Callable

from show import AT_EMPTY_PATH, AT_NOFOLLOW, PATIENCE, content, events, new, pack, raw, run, show, show_filled
from show import show_raw, spawn, status, unpack, until, zeros

PR_SET_PDEATHSIG = 1
PR_GET_PDEATHSIG = 2
PR_SET_CHILD_SUBREAPER = 36


def record(child: int, options: int) -> tuple[int, ...]:
    """The signal, status and code that waitid reports."""
    return (os.waitid(os.P_PID, child, options) or ())[2:]


def births() -> None:
    show("no child", os.wait)
    parent = os.getpid()
    child = raw("fork")
    if child == 0:
        raw("exit", 7 if os.getppid() == parent else 8)
    show("fork and exit", lambda: status(child))
    show("low byte of a status", lambda: status(spawn(lambda: raw("exit_group", 0x105))))
    show("vfork", lambda: subprocess.run(["/bin/sh", "-c", "cat; exit 3"], input=b"in", capture_output=True))
    child = spawn(signal.pause)
    show("still running", lambda: (os.waitpid(child, os.WNOHANG), record(child, os.WEXITED | os.WNOHANG)))
    os.kill(child, signal.SIGSTOP)
    show("stopped", lambda: record(child, os.WSTOPPED | os.WNOWAIT))
    show("stopped for wait4", lambda: hex(os.waitpid(child, os.WUNTRACED)[1]))
    show("stop is reported once", lambda: record(child, os.WSTOPPED | os.WNOHANG))
    os.kill(child, signal.SIGCONT)
    show("continued", lambda: record(child, os.WCONTINUED))
    os.kill(child, signal.SIGSTOP)
    record(child, os.WSTOPPED)
    os.kill(child, signal.SIGTERM)
    time.sleep(0.02)
    show("stopped child holds a signal", lambda: record(child, os.WEXITED | os.WNOHANG))
    os.kill(child, signal.SIGCONT)
    show("record", lambda: record(child, os.WEXITED | os.WNOWAIT))
    show_raw("kill a zombie", child, 0)
    show("terminated", lambda: status(child))
    show_raw("waitid for nothing", os.P_ALL, 0, zeros(128), 0)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    spawn(lambda: time.sleep(0.01))
    show("ignored child leaves no zombie", os.wait)


def programs() -> None:
    os.close(new("script", b'#!/bin/sh -e\necho script "$0" "$@" "$-" "$WORD"\n', 0o755))
    show("script", lambda: status(spawn(lambda: os.execve("./script", ["lost", "a b"], {"WORD": "w"}))))
    os.close(new("copy", content("/bin/echo"), 0o755))
    show("copy", lambda: status(spawn(lambda: os.execv("copy", ["echo", "copied binary"]))))
    words = [pack("5s", b"echo"), pack("9s", b"execveat")]
    arguments = pack("3P", *map(ctypes.addressof, words), 0)
    folder = os.open(".", os.O_RDONLY)
    show("below a folder", lambda: status(spawn(lambda: raw("execveat", folder, "copy", arguments))))
    program = os.open("copy", os.O_RDONLY)
    show("by descriptor", lambda: status(spawn(lambda: raw("execveat", program, "", arguments, None, AT_EMPTY_PATH))))
    os.close(new("plain", b"#!/bin/sh\n"))
    os.close(new("garbage", b"garbage", 0o755))
    os.close(new("orphan", b"#!./missing\n", 0o755))
    for path in ("missing", "plain", "garbage", "orphan", "."):
        show_raw(f"execve {path}", path, arguments)
    os.symlink("copy", "link")
    show_raw("execveat without following", folder, "link", arguments, None, AT_NOFOLLOW)
    os.dup2(program, 8)
    os.dup2(program, 9, inheritable=False)
    signal.signal(signal.SIGUSR1, signal.SIG_IGN)
    heir = "kill -USR1 $$; for n in 8 9; do test -e /dev/fd/$n; echo inherited $n $?; done; kill -USR2 $$"
    signal.signal(signal.SIGUSR2, lambda *_: None)
    show("what exec keeps", lambda: status(spawn(lambda: os.execv("/bin/sh", ["sh", "-c", heir]))))


def threads() -> None:
    show("first thread", lambda: raw("gettid") == os.getpid())
    second = threading.Thread(target=lambda: show("second thread", lambda: raw("gettid") != os.getpid()))
    second.start()
    second.join()
    word = pack("i", 1)

    def vanish() -> None:
        show("set_tid_address", lambda: raw("set_tid_address", word) == raw("gettid"))
        raw("exit", 0)

    threading.Thread(target=vanish, daemon=True).start()
    show("cleared at exit", lambda: until(lambda: unpack("i", word) == (0,)))
    show_raw("sched_yield")


def ends_from_threads() -> None:
    def from_thread(work: Callable[[], object]) -> None:
        threading.Thread(target=work).start()
        signal.pause()

    def replace() -> None:
        os.execv("/bin/sh", ["sh", "-c", f"test $$ = {os.getpid()} && exit 5"])

    show("exec from a second thread", lambda: status(spawn(lambda: from_thread(replace))))
    show("exit from a second thread", lambda: status(spawn(lambda: from_thread(lambda: os._exit(6)))))


def sessions() -> None:
    me = os.getpid()
    show("setsid", lambda: raw("setsid") == me)
    show("leader", lambda: [raw(name) == me for name in ("getsid", "getpgid", "getpgrp")])
    show_raw("setsid twice")
    show_raw("setpgid of a session's leader")
    first = spawn(signal.pause)
    second = spawn(signal.pause)
    show("inherited group", lambda: os.getpgid(first) == me)
    show_raw("setpgid to no group", second, first)
    show_raw("setpgid founds", first, 0)
    show_raw("setpgid joins", second, first)
    show("joined", lambda: (os.getpgid(second) == first, os.getsid(second) == me))
    show_raw("kill a group", -first, signal.SIGTERM)
    show("members", lambda: [os.waitpid(-first, 0)[1] for _ in range(2)])


def orphans() -> None:
    show_raw("prctl subreaper", PR_SET_CHILD_SUBREAPER, 1)
    reaper = os.getpid()
    reader, writer = os.pipe()

    def leave(work: Callable[[], None]) -> None:
        spawn(work)
        os.read(reader, 1)

    def adopted() -> None:
        os.write(writer, b"x")
        os._exit(4 if until(lambda: os.getppid() == reaper) else 5)

    def doomed() -> None:
        raw("prctl", PR_SET_PDEATHSIG, signal.SIGKILL)
        show_filled("prctl death signal", "i", PR_GET_PDEATHSIG, ...)
        os.write(writer, b"x")
        time.sleep(PATIENCE)

    for work in (adopted, doomed):
        status(spawn(lambda: leave(work)))
        show(work.__name__, lambda: status(-1))


def handles() -> None:
    child = spawn(signal.pause)
    handle = raw("pidfd_open", child)
    show("living handle", lambda: (events(handle), os.get_inheritable(handle)))
    show_raw("pidfd_open unknown flag", child, 1)
    show_raw("pidfd_send_signal", handle, signal.SIGTERM)
    show("dead handle", lambda: events(handle, select.POLLIN) & select.POLLIN)
    by_handle = 3
    show_filled("waitid by handle", "3i12xi100x", by_handle, handle, ..., os.WEXITED)
    show_raw("pidfd_send_signal too late", handle, 0)
    show_raw("pidfd_send_signal to a pipe", os.pipe()[0], 0)


run(births, programs, threads, ends_from_threads, sessions, orphans, handles)
