#!/usr/bin/env bash
# Builds the named programs of this folder into the current one. One race of each language is stripped.
set -euo pipefail
sources=$(dirname "$0")
cp "$sources/scenario.toml" .
for program in "$@"; do
    case $program in
        unlocked) cc -O2 -g -pthread "$sources/unlocked.c" -o unlocked ;;
        cached)
            cc -O2 -s -shared -fPIC "$sources/cache.c" -o libcache.so
            cc -O2 -s -pthread "$sources/cached.c" -o cached -L. -lcache "-Wl,-rpath,\$ORIGIN"
            ;;
        deadlock) g++ -O2 -g -pthread "$sources/deadlock.cpp" -o deadlock ;;
        wakeup) g++ -O2 -s -pthread "$sources/wakeup.cpp" -o wakeup ;;
        upgrade) rustc --edition 2024 -D warnings -O -g "$sources/upgrade.rs" ;;
        borrowed) rustc --edition 2024 -D warnings -O -C strip=symbols "$sources/borrowed.rs" ;;
        owner) CGO_ENABLED=0 go build "$sources/owner.go" ;;
        flush) CGO_ENABLED=0 go build -ldflags '-s -w' "$sources/flush.go" ;;
        busy | checkpoint) cc -O2 -g -pthread "$sources/$program.c" -o "$program" ;;
        intact)
            cc -O2 -s -shared -fPIC "$sources/cache.c" -o libcache.so
            cc -O0 "$sources/intact.c" -o intact "-Wl,-rpath,\$ORIGIN"
            ;;
        *) echo "There is no program '$program'." >&2 && exit 2 ;;
    esac
done
