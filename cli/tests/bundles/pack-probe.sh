#!/usr/bin/env bash
# `pack-probe.sh SEEDBED OUT` builds the probe and packs its run. Both paths are absolute.
# Write probe.bundle again after a change to the Linux that commands see.
set -euo pipefail
source=$(realpath "$(dirname "$0")/probe.c")
folder=$(mktemp --directory)
trap 'rm -r "$folder"' EXIT
cd "$folder"

cc -O1 -static -nostdlib -ffreestanding -fno-stack-protector -s -o probe "$source"
printf '%s\n' 'name = "probe"' 'service.probe.command = "./probe"' >probe.toml
# A bundle holds the folders of the PATH.
PATH=/usr/bin "$1" sweep probe.toml --seeds 0..1 --pack || [ $? -eq 1 ]
cp runs/*.bundle "$2"
