"""Helpers for scripts whose output must be the same on the real kernel and under Seedbed.

A script prints one line per case. It must not print what depends on the user, the kernel's version, the file system,
the number of cores or timing. `conformance.rs` drops the imports of these helpers, so none may wrap.
"""

import ctypes
import errno
import os
import select
import struct
import sys
import time
import traceback
from collections.abc import Callable
from typing import Any

from call_numbers import OF_AARCH64, OF_X86_64

IS_ARM = os.uname().machine == "aarch64"
NUMBERS = OF_AARCH64 if IS_ARM else OF_X86_64
AT_FDCWD = -100
AT_NOFOLLOW = 0x100
AT_EMPTY_PATH = 0x1000
PAGE = 4096
# Seconds to wait for something that must happen. Only a failing case waits that long.
PATIENCE = 10

Memory = ctypes.Array[ctypes.c_char]
Argument = int | str | bytes | Memory | None

libc = ctypes.CDLL(None, use_errno=True)
libc.syscall.restype = ctypes.c_long


def register(argument: Argument) -> object:
    if isinstance(argument, int):
        return ctypes.c_long(argument)
    return os.fsencode(argument) if isinstance(argument, str) else argument


def raw(name: str, *arguments: Argument) -> int:
    """Makes exactly this call, where libc might choose another. Missing arguments are zero."""
    registers = map(register, (*arguments, 0, 0, 0, 0, 0, 0)[:6])
    # aarch64 lacks the older calls. The C library's function of that name makes a newer one.
    result: int = libc.syscall(register(NUMBERS[name]), *registers) if name in NUMBERS else libc[name](*registers)
    if result == -1:
        raise OSError(ctypes.get_errno(), name)
    return result


def outcome(call: Callable[[], Any]) -> str:
    try:
        return ascii(call())
    except OSError as error:
        return errno.errorcode.get(error.errno or 0, type(error).__name__)


def show(name: str, call: Callable[[], Any]) -> None:
    os.write(1, f"{name} {outcome(call)}\n".encode())


def show_raw(name: str, *arguments: Argument) -> None:
    """Shows the result of the call that the first word names."""
    show(name, lambda: raw(name.split()[0], *arguments))


def show_filled(name: str, layout: str, *arguments: Argument | Any) -> None:
    """Like `show_raw`, and adds the struct that the call wrote to the argument given as `...`."""
    memory = zeros(struct.calcsize(layout))
    passed = [memory if argument is ... else argument for argument in arguments]
    show(name, lambda: (raw(name.split()[0], *passed), *unpack(layout, memory)))


def filled(name: str, layout: str, *arguments: Argument | Any) -> tuple[Any, ...]:
    """The struct that a call writes to the argument given as `...`."""
    memory = zeros(struct.calcsize(layout))
    raw(name, *(memory if argument is ... else argument for argument in arguments))
    return unpack(layout, memory)


def zeros(size: int) -> Memory:
    return ctypes.create_string_buffer(size)


def pack(layout: str, *values: int | bytes) -> Memory:
    return ctypes.create_string_buffer(struct.pack(layout, *values), struct.calcsize(layout))


def unpack(layout: str, memory: Memory) -> tuple[Any, ...]:
    return struct.unpack_from(layout, memory.raw)


def vectors(*parts: Memory) -> Memory:
    """An array of `iovec`. The caller keeps the parts alive."""
    return pack("PN" * len(parts), *(field for part in parts for field in (ctypes.addressof(part), len(part))))


def new(path: str, data: bytes = b"", mode: int = 0o644) -> int:
    """Creates a file, and opens it for reading and writing at its start."""
    file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC, mode)
    os.pwrite(file, data, 0)
    return file


def content(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def events(file: Any, awaited: int = 0) -> int:
    """The events of poll(2), after one of the awaited events has come."""
    poller = select.poll()
    if awaited:
        poller.register(file, awaited)
        poller.poll(PATIENCE * 1000)
    poller.register(file, select.POLLIN | select.POLLOUT | select.POLLRDHUP)
    return sum(mask for _, mask in poller.poll(0))


def until(condition: Callable[[], Any]) -> bool:
    """Whether the condition comes true. It sleeps between tries, since Seedbed preempts no thread."""
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.005)
    return True


def spawn(work: Callable[[], Any]) -> int:
    """Forks a child that ends with status 0 after its work, or with 1 after an exception."""
    child = os.fork()
    if child == 0:
        try:
            work()
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)
    return child


def status(child: int) -> int:
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def become_ordinary() -> None:
    """Gives up what the host has granted and Seedbed would not."""
    if os.geteuid() == 0:
        os.chown(".", 1000, 1000)
        os.setgroups([])
        os.setresgid(1000, 1000, 1000)
        os.setresuid(1000, 1000, 1000)
        # PR_SET_DUMPABLE, or else /proc/self would stay root's.
        raw("prctl", 4, 1)
    os.umask(0o022)
    # Cases print the numbers of descriptors.
    os.closerange(3, 1024)


def run(*families: Callable[[], None]) -> None:
    """Runs each family of cases in its own process and folder, so that none disturbs the next."""
    def enter(family: Callable[[], None]) -> None:
        os.mkdir(family.__name__)
        os.chdir(family.__name__)
        family()

    become_ordinary()
    statuses = [status(spawn(lambda: enter(family))) for family in families]
    show("statuses of the families", lambda: statuses)
    sys.exit(any(statuses))
