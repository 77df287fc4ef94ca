"""`random_calls.py SEED COUNT` makes COUNT random sequences of file calls, each in its own folder."""

import errno
import os
import random
import stat
import sys
from collections.abc import Callable
from typing import Any

from show import AT_FDCWD, PAGE, become_ordinary, content, raw, show

CALLS = 150
NAMES = "abc"
# Each target ends below the folder of its link, wherever that moves. So `name/..` never leaves the sequence's folder.
TARGETS = ["a", "b", "c", "a/b", "b/", "./c", "a/../b", "missing"]
SHAPES = ["{}"] * 14 + ["{}/{}"] * 6 + ["{}/", "./{}", "{}//{}/", "{}/../{}", "{}/{}/{}"]
DOTTED = [".", "{}/.", "{}/..", "{}/{}/.."]
FLAGS = {os.O_CREAT: 0.5, os.O_EXCL: 0.1, os.O_TRUNC: 0.15, os.O_APPEND: 0.2, os.O_NOFOLLOW: 0.1, os.O_PATH: 0.04}
MODES = [0o777, 0o755, 0o700, 0o700, 0o644, 0o500, 0o300]
OFFSETS = [0, 0, 1, 3, 10, PAGE - 1, PAGE, 9000]


def describe(found: os.stat_result) -> tuple[object, ...]:
    # File systems differ in the sizes of folders.
    size = None if stat.S_ISDIR(found.st_mode) else found.st_size
    return stat.filemode(found.st_mode), found.st_nlink, size


def brief(data: bytes) -> object:
    """The length, and the place of each byte that is not zero."""
    return len(data), " ".join(f"{place}:{byte:x}" for place, byte in enumerate(data) if byte)


def rename(old_folder: int, old: str, new_folder: int, target: str, flags: int) -> int:
    try:
        return raw("renameat2", old_folder, old, new_folder, target, flags)
    except OSError as error:
        # XFS has its own error for a full folder.
        if error.errno == errno.EEXIST and flags == 0:
            raise OSError(errno.ENOTEMPTY, "renameat2") from error
        raise


class Sequence:
    def __init__(self, name: str) -> None:
        self.name = name
        self.chance = random.Random(name)
        self.files: list[int] = []
        self.folders: list[int] = []

    def path(self, dotted: bool = True) -> str:
        shapes = DOTTED if dotted and self.chance.random() < 0.06 else SHAPES
        return self.chance.choice(shapes).format(*self.chance.choices(NAMES, k=3))

    def place(self, dotted: bool = True) -> tuple[int, str]:
        known = self.folders if self.chance.random() < 0.9 else self.files
        folder = self.chance.choice(known) if known and self.chance.random() < 0.3 else AT_FDCWD
        return folder, self.path(dotted)

    def flags(self) -> int:
        flags = self.chance.choice([os.O_RDONLY, os.O_WRONLY, os.O_RDWR, os.O_RDWR])
        return flags | sum(flag for flag, share in FLAGS.items() if self.chance.random() < share)

    def open(self, folder: int, path: str, flags: int, mode: int) -> int:
        file = raw("openat", folder, path, flags, mode)
        # A folder's position means something else on each file system, so folders are kept apart.
        kept = self.folders if stat.S_ISDIR(os.fstat(file).st_mode) else self.files
        kept.append(file)
        return file

    def close(self, file: int) -> None:
        os.close(file)
        self.files.remove(file)

    def choose(self) -> tuple[str, Callable[..., Any] | None, tuple[Any, ...]]:
        """A name, a function unless the name is a raw call, and the arguments."""
        pick = self.chance.choice
        place = self.place()
        offset = pick(OFFSETS)
        data = self.chance.randbytes(pick([0, 1, 2, 5]))
        calls: list[tuple[int, str, Callable[..., Any] | None, tuple[Any, ...]]] = [
            (8, "open", self.open, (*place, self.flags(), pick(MODES))),
            (2, "open", self.open, (*place, os.O_DIRECTORY | pick([0, os.O_PATH, os.O_NOFOLLOW]), 0)),
            (4, "mkdirat", None, (*place, 0o755)),
            (4, "unlinkat", None, (*place, pick([0, 0x200]))),
            (1, pick(["unlink", "rmdir"]), None, (place[1],)),
            (5, "rename", rename, (*place, *self.place(), pick([0, 0, 1, 2]))),
            (2, "linkat", None, (*place, *self.place(), pick([0, 0x400]))),
            (2, "symlinkat", None, (pick(TARGETS), *place)),
            (1, "readlink", lambda folder, path: os.readlink(path, dir_fd=folder), place),
            (1, "fchmodat", None, (*self.place(dotted=False), pick(MODES))),
            (1, "truncate", None, (place[1], offset)),
            (2, "stat", lambda folder, path: describe(os.stat(path, dir_fd=folder)), place),
            (1, "lstat", lambda path: describe(os.lstat(path)), (place[1],)),
            (1, "listdir", lambda path: sorted(os.listdir(path)), (place[1],)),
        ]
        if self.files:
            file = pick(self.files)
            calls += [
                (3, "read", lambda *arguments: brief(os.read(*arguments)), (file, pick([1, 4, 10_000]))),
                (3, "write", None, (file, data, len(data))),
                (2, "pwrite64", None, (file, data, len(data), offset)),
                (2, "lseek", None, (file, pick([offset, -2]), pick([os.SEEK_SET, os.SEEK_CUR, os.SEEK_END]))),
                (1, "ftruncate", None, (file, offset)),
                (2, "fallocate", None, (file, pick([0, 1, 3]), offset, pick([1, 2, PAGE]))),
                (1, "fstat", lambda file: describe(os.fstat(file)), (file,)),
                (1, "close", self.close, (file,)),
            ]
        return self.chance.choices(calls, [call[0] for call in calls])[0][1:]

    def dump(self, path: str) -> None:
        found = os.lstat(path)
        show(f"{self.name} tree {path}", lambda: describe(found))
        if stat.S_ISLNK(found.st_mode):
            show(f"{self.name} target {path}", lambda: os.readlink(path))
            return
        os.chmod(path, 0o700)
        if stat.S_ISREG(found.st_mode):
            show(f"{self.name} content {path}", lambda: brief(content(path)))
            return
        for name in sorted(os.listdir(path)):
            self.dump(f"{path}/{name}")

    def play(self) -> None:
        os.mkdir(self.name)
        os.chdir(self.name)
        for step in range(CALLS):
            name, function, arguments = self.choose()
            label = f"{self.name}.{step} {name}{arguments!a}"
            show(label, lambda: function(*arguments) if function else raw(name, *arguments))
        self.dump(".")
        for file in self.files + self.folders:
            os.close(file)
        os.chdir("..")


become_ordinary()
for number in range(int(sys.argv[2])):
    Sequence(f"{sys.argv[1]}-{number}").play()
