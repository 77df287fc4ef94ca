"""Clocks, sleeps and timers. A loaded host is late, so the cases mostly check lower bounds."""

import os
import resource
import select
import signal
import time
from time import CLOCK_MONOTONIC, CLOCK_REALTIME

from show import PATIENCE, events, filled, pack, raw, run, show, show_filled, show_raw, spawn, status, zeros

ABSOLUTE = 1
MILLISECOND = 1_000_000
SIGEV_SIGNAL = 0
SIGEV_NONE = 1
SIGEV_THREAD_ID = 4


def now(clock: int) -> float:
    seconds, nanoseconds = filled("clock_gettime", "2q", clock, ...)
    return float(seconds + nanoseconds / 1e9)


def clocks() -> None:
    start = now(CLOCK_REALTIME)
    seconds, microseconds = filled("gettimeofday", "2q", ...)
    coarse = raw("time")
    end = now(CLOCK_REALTIME)
    show("gettimeofday", lambda: start - 0.001 <= seconds + microseconds / 1e6 <= end + 0.001)
    show("time", lambda: start - 2 <= coarse <= end)
    for clock in range(8):
        show(f"clock {clock} goes forward", lambda: now(clock) <= now(clock))
    show("clock_getres", lambda: (0, 0) < filled("clock_getres", "2q", CLOCK_MONOTONIC, ...) <= (0, 10 * MILLISECOND))
    show_raw("clock_getres unknown", 99, zeros(16))
    show_raw("clock_gettime unknown", 99, zeros(16))


def sleeps() -> None:
    start = now(CLOCK_MONOTONIC)
    show("nanosleep", lambda: (raw("nanosleep", pack("2q", 0, 20 * MILLISECOND)), now(CLOCK_MONOTONIC) - start >= 0.02))
    show_raw("nanosleep out of range", pack("2q", 0, 10**9))
    for clock in (CLOCK_REALTIME, CLOCK_MONOTONIC):
        deadline = time.clock_gettime_ns(clock) + 10 * MILLISECOND
        show_raw("clock_nanosleep", clock, ABSOLUTE, pack("2q", *divmod(deadline, 10**9)))
        show("deadline passed", lambda: time.clock_gettime_ns(clock) >= deadline)
    show_raw("clock_nanosleep into the past", CLOCK_MONOTONIC, ABSOLUTE, zeros(16))

    def spent() -> list[float]:
        usage = resource.getrusage(resource.RUSAGE_SELF)
        ticks = filled("times", "4q", ...)
        return [time.process_time(), time.thread_time(), usage.ru_utime + usage.ru_stime, sum(ticks[:2]) / 100]

    before = spent()
    ticks = raw("times")
    time.sleep(0.5)
    show("sleep costs no CPU", lambda: [late - early < 0.25 for early, late in zip(before, spent())])
    show("times counts the sleep", lambda: raw("times") - ticks >= 45)
    show_raw("getrusage of nobody", 9, zeros(144))


def alarms() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
    show_raw("alarm", 100)
    show("alarm is the real timer", lambda: 80 < signal.getitimer(signal.ITIMER_REAL)[0] <= 100)
    show("not inherited", lambda: status(spawn(lambda: os._exit(signal.alarm(0)))))
    show("alarm cancelled", lambda: 80 < signal.alarm(0) <= 100)
    show_filled("getitimer idle", "4q", signal.ITIMER_REAL, ...)
    signal.setitimer(signal.ITIMER_REAL, 0.01, 50)
    show("alarm rings", lambda: signal.sigwait([signal.SIGALRM]))
    show_filled("getitimer interval", "2q16x", signal.ITIMER_REAL, ...)
    show_filled("setitimer gives the old interval", "2q16x", signal.ITIMER_REAL, zeros(32), ...)
    show_raw("setitimer unknown", 9, zeros(32))


def timer_files() -> None:
    timer = raw("timerfd_create", CLOCK_MONOTONIC, os.O_NONBLOCK)
    show_raw("timerfd_create unknown", 99)
    show_filled("read an idle timer", "Q", timer, ..., 8)
    show_raw("timerfd_settime", timer, 0, pack("4q", 7, 0, 100, 0))
    show("timerfd_gettime", lambda: 80 < filled("timerfd_gettime", "4q", timer, ...)[2] <= 100)
    show_filled("timerfd_settime in the past", "2q16x", timer, ABSOLUTE, pack("4q", 0, 0, 0, 1), ...)
    show("expired", lambda: events(timer, select.POLLIN))
    show_filled("read one expiry", "Q", timer, ..., 8)
    show_filled("timerfd_gettime expired", "4q", timer, ...)
    raw("timerfd_settime", timer, 0, pack("4q", 0, MILLISECOND, 0, MILLISECOND))
    time.sleep(0.02)
    events(timer, select.POLLIN)
    show("many expiries", lambda: filled("read", "Q", timer, ..., 8)[0] >= 10)
    show_raw("timerfd_gettime of a pipe", os.pipe()[0], zeros(32))


def timers() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1, signal.SIGALRM])

    def create(notice: int) -> int:
        event = pack("q3i44x", 42, signal.SIGUSR1, notice, raw("gettid"))
        return int(filled("timer_create", "i", CLOCK_MONOTONIC, event, ...)[0])

    for notice in (SIGEV_SIGNAL, SIGEV_THREAD_ID):
        timer = create(notice)
        show_raw("timer_settime", timer, 0, pack("4q", 0, 0, 0, MILLISECOND))
        show_filled("rt_sigtimedwait for a timer", "3i8xiq96x", pack("Q", 1 << 9), ..., pack("2q", PATIENCE, 0), 8)
        show_filled("timer_gettime expired", "4q", timer, ...)
    raw("timer_settime", timer, 0, pack("4q", 0, MILLISECOND, 0, MILLISECOND))
    time.sleep(0.02)
    signal.sigwait([signal.SIGUSR1])
    show("timer_getoverrun", lambda: raw("timer_getoverrun", timer) >= 10)
    show_raw("timer_delete", timer)
    for name in ("timer_delete", "timer_getoverrun", "timer_gettime"):
        show_raw(f"{name} deleted", timer, zeros(32))
    quiet = create(SIGEV_NONE)
    raw("timer_settime", quiet, 0, pack("4q", 0, 0, 100, 0))
    show("timer_gettime", lambda: 80 < filled("timer_gettime", "4q", quiet, ...)[2] <= 100)
    status(spawn(lambda: show_raw("timer_gettime in a child", quiet, zeros(32))))
    plain = filled("timer_create", "i", CLOCK_REALTIME, None, ...)[0]
    raw("timer_settime", plain, ABSOLUTE, pack("4q", 0, 0, 1, 0))
    show("default signal", lambda: signal.sigwait([signal.SIGALRM]))


run(clocks, sleeps, alarms, timer_files, timers)
