#!/usr/bin/env bash
# Starts Seedbed and PostgreSQL in a network of their own, and compares expressions on them. It needs root.
# Usage: compare.sh SEEDBED [SEED [COUNT]]
set -euo pipefail

if [ $$ -ne 1 ]; then
    # The servers end with the first process of the namespace.
    folder=$(mktemp --directory)
    trap 'rm -rf "$folder"' EXIT
    unshare --net --pid --fork --kill-child bash "$0" "$folder" "$@"
    exit
fi
folder=$1
seedbed=$2
bin=$(pg_config --bindir)
ip link set lo up
chown nobody "$folder"

as_nobody=(setpriv --reuid nobody --regid nogroup --clear-groups env --chdir "$folder")
"${as_nobody[@]}" "$bin/initdb" --no-sync --auth trust --username test --locale C.UTF-8 postgres >/dev/null
"${as_nobody[@]}" "$bin/pg_ctl" start --silent --pgdata postgres --log log --options "-k $folder"
"$seedbed" serve --sql --data "$folder/seedbed" --log error >/dev/null &
for _ in {1..100}; do
    "$seedbed" sql -c "SELECT 1" &>/dev/null && break
    sleep 0.1
done

PGHOST=127.0.0.1 PGUSER="test" PGDATABASE=postgres /usr/bin/python3 "$(dirname "$0")/expressions.py" port=7001 port=5432 "${@:3}"
