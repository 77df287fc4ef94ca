#!/bin/sh
# Tests real programs on the emulated machine. `build-job.sh` prepares their folder.
set -eu

# Runs seedbed, which must exit with the status that the first argument gives. `output` gets its output.
expect() {
    wanted=$1
    shift
    echo "+ seedbed $*"
    status=0
    seedbed "$@" >output 2>&1 || status=$?
    [ $status -eq "$wanted" ] || { cat output && echo "seedbed has exited with $status" && exit 1; }
}

has() {
    grep -E "$1" output || { cat output && echo "the output lacks: $1" && exit 1; }
}

# Five runs of one seed must have one digest.
repeats() {
    : >digests
    for _ in 1 2 3 4 5; do
        expect 0 run "$@"
        has '^digest' >>digests
    done
    uniq -c digests | grep '^ *5 ' || { cat digests && exit 1; }
}

check_host() {
    expect 0 doctor
    has 'a small program gives the same'
    expect 2 replay probe.bundle --allow-commands
    has 'ran on x86-64'
}

check_digests() {
    repeats redis.toml --seed 1 --set budget.time=2s
    repeats store.toml --seed 1
    repeats race.toml --seed 1 --set cluster.options.program=owner --set cluster.options.mode=fixed --set workload.rate=10
}

check_lost_write() {
    expect 1 sweep redis.toml --seeds 0..20 --max-failures 1 --out lost
    has 'finding linearizable/get/'
    expect 1 shrink lost/redis-*.json --allow-commands --max-runs 30 --out small.json
    cat output
    expect 1 replay small.json --allow-commands
    has '^reproduced'
}

check_race() {
    expect 1 sweep race.toml --seeds 0..20 --max-failures 1 --out race
    has 'finding linearizable'
    expect 1 shrink race/race-*.json --allow-commands --max-runs 60 --out small-race.json
    expect 1 replay small-race.json --allow-commands
    has 'in (append|joined) \(unlocked\.c'
    expect 0 sweep race.toml --seeds 0..3 --set cluster.options.mode=fixed
}

# The program prints BROKEN once its wait has ended. Only a loop that changes memory is a busy one.
check_loops() {
    expect 1 run busy.toml
    has 'BROKEN after'
    if grep '^busy loop' output; then exit 1; fi
    expect 1 run busy.toml --set cluster.options.mode=memory
    has 'BROKEN after'
    has '^busy loop .* count_in_memory'
}

check_image() {
    expect 0 run compose.yaml --images images.tar --set budget.time=1s --trace trace
    grep 'prints aarch64' trace
}

[ $# -gt 0 ] || set -- host digests lost_write race loops image
for check in "$@"; do
    "check_$check"
done
