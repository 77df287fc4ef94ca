"""Sending, blocking, queueing and awaiting signals."""

import ctypes
import os
import resource
import signal
import threading
from signal import SIG_BLOCK, SIG_UNBLOCK, SIGRTMIN, SIGUSR1, SIGUSR2

from show import IS_ARM, Memory, events, libc, pack, raw, run, show, show_filled, show_raw, spawn, status, unpack, zeros

SI_QUEUE = -1
# Of a `siginfo_t`: the number, the error, the code and the value.
INFO = "3i12xq96x"


def mask(*numbers: int) -> Memory:
    return pack("Q", sum(1 << (number - 1) for number in numbers))


def handlers() -> None:
    caught: list[int] = []
    signal.signal(SIGUSR1, lambda number, _: caught.append(number))
    signal.pthread_sigmask(SIG_BLOCK, [SIGUSR1, SIGUSR2])
    for _ in range(2):
        os.kill(os.getpid(), SIGUSR1)
    show("blocked", lambda: (caught, signal.sigpending()))
    show("not inherited", lambda: status(spawn(lambda: os._exit(len(signal.sigpending())))))
    signal.pthread_sigmask(SIG_UNBLOCK, [SIGUSR1])
    show("unblocked", lambda: caught)
    os.kill(os.getpid(), SIGUSR2)
    signal.signal(SIGUSR2, signal.SIG_IGN)
    show("ignoring discards", signal.sigpending)
    show_filled("rt_sigaction reads", "Q24x", SIGUSR2, None, ..., 8)
    show_raw("rt_sigaction of SIGKILL", signal.SIGKILL, zeros(32), None, 8)
    show_raw("rt_sigprocmask unknown way", 9, mask(), None, 8)
    show_raw("rt_sigprocmask", SIG_BLOCK, mask(signal.SIGKILL, SIGUSR1), None, 8)
    show_filled("rt_sigprocmask reads", "Q", SIG_BLOCK, None, ..., 8)
    show_raw("kill with no such signal", os.getpid(), 65)
    show_raw("tkill", raw("gettid"), SIGUSR1)
    show_raw("rt_sigsuspend", mask(), 8)
    show("after the suspension", lambda: (caught, sorted(signal.pthread_sigmask(SIG_BLOCK, []))))


def interruptions() -> None:
    reader, writer = os.pipe()
    signal.signal(signal.SIGALRM, lambda *_: None)
    # The timer repeats, in case a signal comes before the call.
    signal.setitimer(signal.ITIMER_REAL, 0.01, 0.01)
    show_raw("pause")
    show_raw("read interrupted", reader, zeros(1), 1)
    left = zeros(16)
    show_raw("nanosleep interrupted", pack("2q", 100, 0), left)
    show("time left", lambda: 80 < unpack("q", left)[0] <= 100)
    signal.siginterrupt(signal.SIGALRM, False)
    show_raw("poll is never restarted", None, 0, -1)
    child = spawn(lambda: raw("poll", None, 0, 50) or os.write(writer, b"x"))
    show_raw("read restarted", reader, zeros(1), 1)
    signal.setitimer(signal.ITIMER_REAL, 0)
    status(child)
    os.close(reader)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    show("death by a broken pipe", lambda: status(spawn(lambda: os.write(writer, b"x"))))


def queues() -> None:
    me = os.getpid()
    numbers = [SIGUSR1, SIGRTMIN, SIGRTMIN + 1]
    signal.pthread_sigmask(SIG_BLOCK, numbers)
    for value, number in enumerate([SIGRTMIN + 1, SIGRTMIN, SIGRTMIN, SIGUSR1, SIGUSR1]):
        show_raw("rt_sigqueueinfo", me, number, pack(INFO, number, 0, SI_QUEUE, value))
    show_raw("rt_tgsigqueueinfo", me, me, SIGRTMIN + 1, pack(INFO, SIGRTMIN + 1, 0, SI_QUEUE, 9))
    for _ in range(6):
        show_filled("rt_sigtimedwait", INFO, mask(*numbers), ..., pack("2q", 0, 1000), 8)
    os.kill(me, SIGUSR1)
    sent = signal.sigwaitinfo([SIGUSR1])
    show("sender", lambda: (sent.si_code, sent.si_pid == me, sent.si_uid == os.getuid()))
    signal.pthread_sigmask(SIG_BLOCK, [signal.SIGCHLD])
    child = spawn(lambda: os._exit(3))
    ended = signal.sigwaitinfo([signal.SIGCHLD])
    show("child's signal", lambda: (ended.si_code, ended.si_status, ended.si_pid == child, status(child)))


def descriptors() -> None:
    # The layout picks the number, the code and the value.
    layout = "I4xi32xi80x"
    signal.pthread_sigmask(SIG_BLOCK, [SIGUSR1, SIGUSR2])
    file = raw("signalfd4", -1, mask(SIGUSR1), 8, os.O_NONBLOCK)
    os.kill(os.getpid(), SIGUSR2)
    show_filled("read other signals", layout, file, ..., 128)
    # The C library's function takes flags in place of the mask's size.
    plain = "signalfd4" if IS_ARM else "signalfd"
    show("signalfd changes the mask", lambda: (raw(plain, file, mask(SIGUSR2), 8) == file, events(file)))
    show_raw("read too little", file, zeros(8), 8)
    show_filled("read a signal", layout, file, ..., 128)
    raw("rt_sigqueueinfo", os.getpid(), SIGUSR1, pack(INFO, SIGUSR1, 0, SI_QUEUE, 42))
    show_filled("read a value", layout, raw(plain, -1, mask(SIGUSR1), 8), ..., 128)
    show("consumed", signal.sigpending)
    show_raw(f"{plain} of a pipe", os.pipe()[0], mask(), 8)


def directed() -> None:
    signal.pthread_sigmask(SIG_BLOCK, [SIGUSR1])
    sent = threading.Event()

    def receive() -> None:
        sent.wait()
        show("pending in the target", signal.sigpending)

    thread = threading.Thread(target=receive)
    thread.start()
    show_raw("tgkill", os.getpid(), thread.native_id, SIGUSR1)
    show("pending in the sender", signal.sigpending)
    sent.set()
    thread.join()
    child = spawn(signal.pause)
    show_raw("tgkill in the wrong process", os.getpid(), child, 0)
    show("tgkill ends a process", lambda: (raw("tgkill", child, child, signal.SIGTERM), status(child)))


def faults() -> None:
    def handle_once(function: str) -> None:
        libc.sysv_signal(signal.SIGSEGV, libc[function])
        ctypes.string_at(1)

    def handle_without_stack() -> None:
        libc.sigaltstack(pack("PiN", 4096, 0, 32768), None)
        signal.signal(signal.SIGSEGV, lambda *_: None)
        ctypes.string_at(1)

    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    show("a one-time handler returns", lambda: status(spawn(lambda: handle_once("abs"))))
    show("a one-time handler raises its signal", lambda: status(spawn(lambda: handle_once("raise"))))
    show("a handler has no stack", lambda: status(spawn(handle_without_stack)))


run(handlers, interruptions, queues, descriptors, directed, faults)
