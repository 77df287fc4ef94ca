#!/usr/bin/env bash
# `build-machine.sh FOLDER` writes the kernel and the files of an aarch64 machine there: Debian 13, with Linux 6.12.
set -euo pipefail
machine=$1
root=$machine/root
mkdir -p "$machine"
mmdebstrap --quiet --variant=extract --architectures=arm64 \
    --include=base-files,base-passwd,busybox-static,coreutils,dash,libc-bin,linux-image-cloud-arm64,python3,redis-server trixie "$root"
mv "$root"/boot/vmlinuz-* "$machine/kernel"
rm -r "${root:?}"/boot "$root"/usr/lib/{linux-image-*,modules,systemd,udev} "$root"/usr/share/{doc,locale,man}
cp "$root/usr/share/base-passwd/passwd.master" "$root/etc/passwd"
cp "$root/usr/share/base-passwd/group.master" "$root/etc/group"
cp "$(dirname "$0")/init.sh" "$root/init"
# No package's script has run. Without bytecode, each start of Python would compile its modules in the emulator.
qemu-aarch64 -L "$root" "$root/usr/bin/python3" -c 'import ctypes, json, mmap, random, socket, subprocess, threading, traceback, typing'
(cd "$root" && find . | cpio --quiet --create --format=newc) >"$machine/files"
