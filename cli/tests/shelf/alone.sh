#!/usr/bin/env bash
# Usage: alone.sh SEEDBED
# Installs and sweeps SQLite, etcd and ZooKeeper with only that binary, an empty home, and no root. It needs the network.
set -euo pipefail

home=$(mktemp --directory)
trap 'rm -rf "$home"' EXIT
cp "$1" "$home/seedbed"
cd "$home"

# A sweep that fell back to the PATH must fail, even if the machine has etcd.
ln --symbolic /bin/false etcd
seedbed=(env --unset XDG_DATA_HOME --unset XDG_CACHE_HOME --unset XDG_CONFIG_HOME "HOME=$home" "PATH=$home:/usr/bin:$PATH" ./seedbed)
if [ "$(id --user)" -eq 0 ]; then
    chown nobody .
    seedbed=(setpriv --reuid nobody --regid nogroup --clear-groups "${seedbed[@]}")
fi

# Signals the installation of a system as soon as a file of its package exists, and checks the exit code.
interrupt() {
    local system=$1 signal=$2 expected=$3 status=0
    "${seedbed[@]}" shelf install "$system" &
    until compgen -G ".local/share/seedbed/shelf/$system/*/package/*" >/dev/null; do
        kill -0 $!
        sleep 0.01
    done
    kill "-$signal" $!
    wait $! || status=$?
    [ "$status" -eq "$expected" ]
    "${seedbed[@]}" shelf | grep "^$system .* no "
}

interrupt etcd INT 75
interrupt sqlite KILL 137
"${seedbed[@]}" shelf install sqlite etcd zookeeper

for system in sqlite etcd; do
    "${seedbed[@]}" shelf | grep "^$system .* yes "
    "${seedbed[@]}" sweep "real/$system" --seeds 0..2 --jobs 1
done

"${seedbed[@]}" shelf | grep "^zookeeper .* yes "
"${seedbed[@]}" sweep real/zookeeper --skip-name network --seeds 0..2 --jobs 1
# A known bug ends many runs of this row, and a row without a passing run is inconclusive.
"${seedbed[@]}" sweep real/zookeeper --row network --seeds 0..10
