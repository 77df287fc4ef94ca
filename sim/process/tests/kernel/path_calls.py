"""Names: folders, hard and symbolic links, renames and listings."""

import os
import stat
import struct

from show import AT_FDCWD, AT_NOFOLLOW, IS_ARM, PAGE, content, new, outcome, raw, run, show, show_filled, show_raw
from show import zeros

AT_REMOVEDIR = 0x200
AT_FOLLOW = 0x400
NOREPLACE = 1
EXCHANGE = 2


def folders() -> None:
    new("a")
    show_raw("mkdir", "d", 0o755)
    folder = os.open("d", os.O_RDONLY)
    show_raw("mkdirat", folder, "e/", 0o755)
    show("links of a folder", lambda: (os.stat("d").st_nlink, os.stat("d/e").st_nlink))
    for path in ("d", "x/y", "a/y", "", "n" * 256):
        show_raw(f"mkdir {path[:9]!r}", path, 0o755)
    for path in ("d", "a", "d/e/.", "d/e/.."):
        show_raw(f"rmdir {path}", path)
    show_raw("unlink a folder", "d")
    show_raw("unlink a file with a slash", "a/")
    show_raw("open a folder to write", "d", os.O_WRONLY)
    show_raw("open a file as a folder", "a", os.O_DIRECTORY)
    show_raw("open too long a path", "d/" * 2048)
    show_raw("openat below a file", os.open("a", os.O_RDONLY), "x")
    show("read a folder", lambda: os.read(folder, 1))
    home = os.getcwd()
    os.rename("d", "moved")
    show("descriptor after a rename", lambda: (os.listdir(folder), raw("fsync", folder)))
    show_raw("fchdir", folder)
    show("folder after a rename", lambda: os.getcwd().removeprefix(home))
    show_raw("getcwd too small", zeros(2), 2)
    show_raw("chdir to a file", "../a")
    show_raw("chroot to a file", "../a")
    show_raw("chroot without the right", ".")
    show_raw("chdir", "e")
    show_raw("unlinkat a folder", folder, "e", AT_REMOVEDIR)
    show("removed current folder", os.getcwd)
    show_raw("creat in a removed folder", "x", 0o644)
    show_raw("unlinkat a file", folder, "../a", 0)
    show("left", lambda: os.listdir(folder))


def renames() -> None:
    new("a", b"A")
    new("b", b"B")
    os.makedirs("d/e")
    os.mkdir("empty")
    folder = os.open("d", os.O_RDONLY)
    for old, target in (("d", "d/e/f"), ("a", "d"), ("d", "a"), ("x", "y"), ("a", "a"), ("a", "c/"), (".", "y")):
        show_raw(f"rename {old} {target}", old, target)
    # XFS gives the second error.
    show("rename onto a full folder", lambda: outcome(lambda: os.rename("empty", "d")) in ("ENOTEMPTY", "EEXIST"))
    for target, flags in (("b", NOREPLACE), ("x", EXCHANGE), ("b", NOREPLACE | EXCHANGE), ("b", 64), ("b", EXCHANGE)):
        show_raw(f"renameat2 {target} {flags}", AT_FDCWD, "a", AT_FDCWD, target, flags)
    show("exchanged", lambda: (content("a"), content("b")))
    show_raw("renameat2 a file with a folder", AT_FDCWD, "a", folder, "e", EXCHANGE)
    show("exchanged kinds", lambda: (os.listdir("a"), content("d/e"), os.stat("d").st_nlink))
    replaced = os.open("d/e", os.O_RDONLY)
    show_raw("renameat", AT_FDCWD, "b", folder, "e")
    show("replaced", lambda: (content("d/e"), os.read(replaced, 9), os.fstat(replaced).st_nlink))
    show_raw("rename onto an empty folder", "d", "empty")
    show("renamed", lambda: (sorted(os.listdir()), os.listdir("empty")))


def hard_links() -> None:
    file = new("a", b"A")
    show_raw("link", "a", "b")
    show_raw("link twice", "a", "b")
    show_raw("link a folder", ".", "c")
    show("linked", lambda: (os.fstat(file).st_nlink, os.path.samefile("a", "b"), content("b")))
    show("rename between links", lambda: (raw("rename", "a", "b"), sorted(os.listdir())))
    os.symlink("a", "s")
    for name, flags in (("kept", 0), ("followed", AT_FOLLOW)):
        show_raw(f"linkat {name}", AT_FDCWD, "s", AT_FDCWD, name, flags)
        show(name, lambda: (os.path.islink(name), os.lstat(name).st_nlink))
    show("unlinked", lambda: (raw("unlink", "a"), os.fstat(file).st_nlink))


def symbolic_links() -> None:
    os.makedirs("d/e")
    new("d/f", b"inner")
    new("f", b"outer")
    folder = os.open("d", os.O_RDONLY)
    show_raw("symlink", "d/e", "deep")
    show_raw("symlink twice", "x", "deep")
    show_raw("symlink to nothing", "", "empty")
    show_raw("symlinkat", "f", folder, "s")
    show("relative to the link", lambda: content("d/s"))
    show("parent after a link", lambda: content("deep/../f"))
    show_filled("readlink", "9s", "deep", ..., 9)
    show_filled("readlink cut", "9s", "deep", ..., 2)
    show_filled("readlinkat", "9s", folder, "s", ..., 9)
    show_filled("readlink a file", "9s", "f", ..., 9)
    mode_and_size = "16xI28xq72x" if IS_ARM else "24xI20xq88x"
    show_filled("stat a link", mode_and_size, "d/s", ...)
    show_filled("lstat a link", mode_and_size, "deep", ...)
    show_filled("newfstatat a link", mode_and_size, folder, "s", ..., AT_NOFOLLOW)
    show_filled("fstat", mode_and_size, os.open("d/s", os.O_RDONLY), ...)
    show("slash follows", lambda: stat.filemode(os.lstat("deep/").st_mode))
    show_raw("open without following", "d/s", os.O_NOFOLLOW)
    show_raw("open follows in the middle", "deep/../f", os.O_NOFOLLOW)
    show_raw("rmdir a link", "deep")
    os.symlink("loop", "loop")
    show_raw("open a loop", "loop")
    os.symlink("born", "dangling")
    show_raw("open dangling", "dangling")
    show_raw("mkdir dangling", "dangling", 0o755)
    show_raw("open dangling exclusively", "dangling", os.O_CREAT | os.O_EXCL, 0o644)
    show_raw("open creates the target", "dangling", os.O_CREAT, 0o644)
    show("unlink keeps the target", lambda: (raw("unlink", "dangling"), content("born")))
    for length in range(1, 42):
        os.symlink(f"chain{length - 1}" if length > 1 else "f", f"chain{length}")
    # A lookup that the kernel restarts counts some links twice, so the exact limit of 40 does not repeat.
    show("long chain", lambda: content("chain19"))
    show("too long a chain", lambda: content("chain41"))


def entries(name: str, size: int) -> list[tuple[bytes, int]]:
    folder = os.open(".", os.O_RDONLY)
    memory = zeros(size)
    found = []
    while length := raw(name, folder, memory, size):
        rest = memory.raw[:length]
        while rest:
            end = struct.unpack_from("16xH", rest)[0]
            # The old call puts the kind after the name.
            record = rest[18:end] if name == "getdents64" else rest[end - 1:end] + rest[18:end]
            found.append((record[1:].split(b"\0")[0], record[0]))
            rest = rest[end:]
    return sorted(found)


def listings() -> None:
    new(os.fsdecode(b"\xff\xfe"), b"odd")
    os.mkdir("d")
    os.symlink(b"\x80", "s")
    os.mkfifo("p")
    for name in ["getdents64"] if IS_ARM else ["getdents", "getdents64"]:
        for size in (PAGE, 40, 8):
            show(f"{name} {size}", lambda: entries(name, size))
        show_raw(f"{name} of a pipe", os.pipe()[0], zeros(99), 99)
    show("names that are not text", lambda: (content(os.fsdecode(b"\xff\xfe")), os.readlink(b"s")))
    for number in range(100):
        os.mknod(f"d/{number}")
    for entry in os.scandir("d"):
        os.unlink(entry)
    show("removed while listing", lambda: os.listdir("d"))


def unnamed() -> None:
    for name, flags in (("named", 0), ("never", os.O_EXCL)):
        file = os.open(".", os.O_TMPFILE | os.O_RDWR | flags, 0o666)
        show("temporary", lambda: (os.write(file, b"T"), os.fstat(file).st_nlink, oct(os.fstat(file).st_mode)))
        show_raw(f"linkat {name}", AT_FDCWD, f"/proc/self/fd/{file}", AT_FDCWD, name, AT_FOLLOW)
    show("temporary with a name", lambda: (os.listdir(), content("named")))
    show_raw("open temporary to read", ".", os.O_TMPFILE, 0o600)
    place = os.open("named", os.O_PATH)
    show("size of a place", lambda: os.fstat(place).st_size)
    for name in ("read", "fsync", "fchmod", "lseek", "ftruncate"):
        show_raw(f"{name} a place", place)
    show("below a place", lambda: os.read(os.open("named", os.O_RDONLY, dir_fd=os.open(".", os.O_PATH)), 9))
    os.symlink("named", "s")
    show_filled("readlinkat a place", "9s", os.open("s", os.O_PATH | os.O_NOFOLLOW), "", ..., 9)


run(folders, renames, hard_links, symbolic_links, listings, unnamed)
