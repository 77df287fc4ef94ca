#!/usr/bin/env bash
# `elsewhere.sh SEEDBED ROOT BUNDLE…` replays bundles inside another root, with another user, folder and limits.
# Each must reproduce, with the CPU's trap of CPUID and with breakpoints. It needs root.
set -euo pipefail
seedbed=$1
root=$2
shift 2

install "$seedbed" "$root/seedbed"
install --directory --owner 4711 "$root/laptop" "$root/proc" "$root/dev"
[ -e "$root/dev/null" ] || touch "$root/dev/null"
for bundle in "$@"; do
    install --mode 644 "$bundle" "$root/laptop/failure.bundle"
    for trap in cpu breakpoints; do
        echo "$(basename "$bundle"), CPUID trapped by $trap:"
        status=0
        # shellcheck disable=SC2016 # The inner shell expands these.
        unshare --mount --net --pid --fork --mount-proc="$root/proc" \
            sh -c 'mount --bind /dev/null "$0/dev/null" && umask 077 && exec "$@"' "$root" \
            prlimit --nofile=200:900 --stack=4194304 --nproc=2000 --core=0 \
            env --ignore-environment HOME=/laptop SEEDBED_CPUID=$trap \
            "$(command -v unshare)" --root "$root" --wd /laptop --setuid 4711 --setgid 4711 \
            /seedbed replay failure.bundle --allow-commands >"$root/output" || status=$?
        if [ $status -ne 1 ] || ! grep '^digest' "$root/output"; then
            cat "$root/output"
            exit 1
        fi
    done
done
