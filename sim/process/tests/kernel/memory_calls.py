"""Mappings, System V segments and semaphores, and futexes."""

import ctypes
import os
import threading
from mmap import MAP_ANONYMOUS, MAP_PRIVATE, MAP_SHARED, PROT_READ, PROT_WRITE

from show import IS_ARM, PAGE, libc, new, pack, raw, run, show, show_filled, show_raw, spawn, status, unpack, until
from show import zeros

MS_ASYNC = 1
MS_SYNC = 4
IPC_RMID = 0
IPC_STAT = 2
IPC_NOWAIT = 0o4000
SEM_UNDO = 0x1000
GETVAL = 12
GETALL = 13
GETNCNT = 14
SETVAL = 16
SETALL = 17
WAIT = 0
WAKE = 1
CMP_REQUEUE = 4
WAKE_OP = 5
LOCK_PI = 6
UNLOCK_PI = 7
TRYLOCK_PI = 8
WAIT_BITSET = 9
WAKE_BITSET = 10
PRIVATE = 128
WAITERS = 1 << 31


def mapped(file: int = -1, protection: int = PROT_READ | PROT_WRITE, flags: int = MAP_SHARED) -> int:
    return raw("mmap", 0, 3 * PAGE, protection, flags | (MAP_ANONYMOUS if file < 0 else 0), file)


def word(address: int) -> ctypes.c_uint32:
    return ctypes.c_uint32.from_address(address)


def mappings() -> None:
    file = new("a", bytes(3 * PAGE))
    reader = os.open("a", os.O_RDONLY)
    view = mapped(file, PROT_READ)
    show("map a reader to write", lambda: mapped(reader))
    show("map a pipe", lambda: mapped(os.pipe()[0], PROT_READ))
    show_raw("mmap at an odd offset", 0, PAGE, PROT_READ, MAP_SHARED, file, 1)
    show_raw("mprotect of a reader", mapped(reader, PROT_READ), PAGE, PROT_WRITE)
    show_raw("mprotect", view, PAGE, PROT_WRITE)
    ctypes.memmove(view, b"stored", 6)
    raw("mprotect", view, PAGE, PROT_READ)
    show("read of a store", lambda: os.pread(file, 6, 0))
    show("load of a write", lambda: (os.pwrite(file, b"W", 1), ctypes.string_at(view, 6)))
    private = mapped(reader, flags=MAP_PRIVATE)
    ctypes.memmove(private, b"P", 1)
    show("private store", lambda: (ctypes.string_at(private, 6), os.pread(file, 6, 0)))
    show_raw("msync", view, PAGE, MS_SYNC)
    show_raw("msync unaligned", view + 1, 1, MS_SYNC)
    show_raw("msync both ways", view, 1, MS_SYNC | MS_ASYNC)
    show_raw("msync unknown flag", view, 1, 8)
    show_raw("msync of nothing", view, 0, MS_SYNC)
    raw("munmap", view + PAGE, PAGE)
    show_raw("msync over a gap", view, 3 * PAGE, MS_SYNC)


def segments() -> None:
    show_raw("shmget of nothing", 0, 0, 0o600)
    segment = raw("shmget", 0, 5000, 0o600)
    first = raw("shmat", segment)
    # The layout picks the mode, the size and the number of attachments.
    layout = "20xH26xQ32xQ16x"
    show_filled("shmctl", layout, segment, IPC_STAT, ...)
    # Removed early, so that a failure leaves nothing on the host.
    show_raw("shmctl removes", segment, IPC_RMID)
    second = raw("shmat", segment)
    status(spawn(lambda: ctypes.memmove(first, b"shared", 6)))
    show("segment", lambda: ctypes.string_at(second, 7))
    show_filled("shmctl removed", layout, segment, IPC_STAT, ...)
    show_raw("shmdt", first)
    show_raw("shmdt twice", first)
    show_filled("shmctl detached", layout, segment, IPC_STAT, ...)
    show_raw("shmdt the last", second)
    show_filled("shmctl gone", layout, segment, IPC_STAT, ...)


def semaphores() -> None:
    group = raw("semget", 0, 2, 0o600)

    def change(index: int, amount: int, flags: int = 0) -> int:
        return raw("semop", group, pack("Hhh", index, amount, flags), 1)

    try:
        show_raw("semctl sets all", group, 0, SETALL, pack("2H", 2, 0))
        show_raw("semop all or nothing", group, pack("HhhHhh", 0, -1, 0, 1, -1, IPC_NOWAIT), 2)
        show("take", lambda: change(0, -1))
        show("wait for zero", lambda: change(0, 0, IPC_NOWAIT))
        show("no such semaphore", lambda: change(2, 1))
        show_raw("semtimedop times out", group, pack("Hhh", 1, -1, 0), 1, pack("2q", 0, 1000))
        show_filled("semctl gets all", "2H", group, 0, GETALL, ...)
        show("undone at exit", lambda: (status(spawn(lambda: change(0, 5, SEM_UNDO))), raw("semctl", group, 0, GETVAL)))
        show_filled("semctl counts", "64xQ16x" if IS_ARM else "80xQ16x", group, 0, IPC_STAT, ...)
        show_raw("semctl out of range", group, 0, SETVAL, 40_000)
        child = spawn(lambda: change(1, -1))
        show("sleeper", lambda: until(lambda: raw("semctl", group, 1, GETNCNT)))
        show("woken", lambda: (change(1, 1), status(child), raw("semctl", group, 1, GETVAL)))
        child = spawn(lambda: show("removed while waiting", lambda: change(1, -1)))
        until(lambda: raw("semctl", group, 1, GETNCNT))
    finally:
        raw("semctl", group, 0, IPC_RMID)
    status(child)
    show("removed group", lambda: change(0, 1))


def futexes() -> None:
    first = mapped()
    second = first + 4
    show_raw("futex with another value", first, WAIT, 1)
    show_raw("futex times out", first, WAIT | PRIVATE, 0, pack("2q", 0, 1000))
    show_raw("futex past its deadline", first, WAIT_BITSET, 0, zeros(16), 0, 1)
    show_raw("futex unaligned", first + 1, WAKE, 1)
    show_raw("futex wakes nobody", first, WAKE, 1)
    child = spawn(lambda: raw("futex", first, WAIT_BITSET, 0, None, 0, 1))
    show("requeued", lambda: until(lambda: raw("futex", first, CMP_REQUEUE, 0, 1, second, 0)))
    show_raw("futex requeues with another value", first, CMP_REQUEUE, 0, 1, second, 1)
    show_raw("futex wakes other bits", second, WAKE_BITSET, 1, None, 0, 2)
    # Adds 5 to the second word, and wakes its waiter if the word was equal to the operand.
    add_five = 1 << 28 | 5 << 12
    show_raw("futex operation that compares unequal", first, WAKE_OP, 1, 1, second, add_five | 9)
    show_raw("futex operation that compares equal", first, WAKE_OP, 1, 1, second, add_five | 5)
    show("after the operations", lambda: (word(second).value, status(child)))
    file = new("a", bytes(3 * PAGE))
    here = mapped(file)
    child = spawn(lambda: raw("futex", mapped(file), WAIT, 0))
    show("one file at two addresses", lambda: (until(lambda: raw("futex", here, WAKE, 1)), status(child)))
    event = threading.Event()
    show("event times out", lambda: event.wait(0.01))
    threading.Timer(0.01, event.set).start()
    show("event", event.wait)


def inheriting() -> None:
    lock = mapped()
    show("lock", lambda: (raw("futex", lock, LOCK_PI), word(lock).value == os.getpid()))
    show_raw("futex locks twice", lock, LOCK_PI)

    def rival() -> None:
        raw("futex", lock, LOCK_PI)
        os._exit(word(lock).value & ~WAITERS == os.getpid())

    child = spawn(rival)
    show("contended", lambda: until(lambda: word(lock).value & WAITERS))
    status(spawn(lambda: show_raw("futex tries a held lock", lock, TRYLOCK_PI)))
    status(spawn(lambda: show_raw("futex unlocks for another", lock, UNLOCK_PI)))
    status(spawn(lambda: show_raw("futex locks too late", lock, LOCK_PI, 0, pack("2q", 1, 0))))
    show("handed over", lambda: (raw("futex", lock, UNLOCK_PI), status(child)))


def robust() -> None:
    head = mapped()
    entry = head + 32
    lock = entry + 8

    def die_holding() -> None:
        ctypes.memmove(head, pack("PqP8xPI", entry, 8, 0, head, os.getpid()), 44)
        show_raw("set_robust_list", head, 24)
        found = zeros(8)
        size = zeros(8)
        show_raw("get_robust_list", 0, found, size)
        show("robust list", lambda: (unpack("P", found)[0] == head, unpack("q", size)))

    status(spawn(die_holding))
    show("owner died", lambda: hex(word(lock).value))
    show_raw("set_robust_list of another size", head, 8)
    for protocol in (0, 1):
        mutex = ctypes.c_void_p(mapped())
        attributes = zeros(8)
        libc.pthread_mutexattr_setpshared(attributes, 1)
        libc.pthread_mutexattr_setrobust(attributes, 1)
        libc.pthread_mutexattr_setprotocol(attributes, protocol)
        libc.pthread_mutex_init(mutex, attributes)
        reader, writer = os.pipe()

        def hold() -> None:
            libc.pthread_mutex_lock(mutex)
            os.write(writer, b"x")
            until(lambda: word(mutex.value or 0).value & WAITERS)

        child = spawn(hold)
        os.read(reader, 1)
        show(f"waiter of a dead owner, protocol {protocol}", lambda: (libc.pthread_mutex_lock(mutex), status(child)))


run(mappings, segments, semaphores, futexes, inheriting, robust)
