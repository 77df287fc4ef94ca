#!/usr/bin/env bash
# `boot.sh MACHINE FOLDER CPU COMMAND` runs a command on an emulated machine, in a copy of the folder. It fails if that does.
set -euo pipefail
machine=$1
work=$(mktemp --directory)
trap 'rm -r "$work"' EXIT
cp --recursive "$2" "$work/job"
echo "$4" >"$work/job/command"
# Linux unpacks one archive after the other.
(cd "$work" && find job | cpio --quiet --create --format=newc) | cat "$machine/files" - >"$work/files"
timeout --foreground 25m qemu-system-aarch64 -M virt -cpu "$3" -smp 1 -m 2048 -nic none -display none -monitor none -serial stdio -no-reboot \
    -kernel "$machine/kernel" -initrd "$work/files" -append "console=ttyAMA0 quiet panic=-1" </dev/null | tee "$work/output"
grep --quiet '^the job has ended with status 0' "$work/output"
