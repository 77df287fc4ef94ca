#!/bin/sh
# `init` creates the database's folder, and `serve ADDRESS` runs the server.
set -e

# Debian keeps the server's programs off the PATH.
for folder in /usr/lib/postgresql/*/bin; do
    PATH=$PATH:$folder
done

if [ "$1" = init ]; then
    initdb --pgdata db --username postgres --no-sync --no-locale --encoding UTF8 --wal-segsize 1
    echo 'host all all all trust' >>db/pg_hba.conf
    cat >>db/postgresql.conf <<SETTINGS
shared_buffers = 4MB
recovery_init_sync_method = syncfs
# A server that has lost power must not keep its locks.
idle_in_transaction_session_timeout = 5s
SETTINGS
else
    exec postgres -D db -h "$2" -k /tmp
fi
