#!/bin/sh
# Runs a command as user 1000, in an empty folder. Usage: isolate.sh PROGRAMS SOURCES COMMAND…
# It must start as root, in fresh namespaces and in a scratch folder, which receives all that the command writes.
# The command finds the folder PROGRAMS at /run/programs. It may write to the folder SOURCES, unless that is ''.
set -eu
programs=$1
sources=$2
shift 2

ip link set lo up
mount -t tmpfs tmpfs /run
mkdir /run/programs /run/upper /run/overlay tmp tmp/home
chmod 1777 tmp
chown 1000:1000 /run/upper tmp/home
mount --bind -o ro "$programs" /run/programs
if [ -n "$sources" ]; then
    mount -t overlay -o "lowerdir=$sources,upperdir=/run/upper,workdir=/run/overlay" overlay "$sources"
fi

# No name server is asked.
echo 'hosts: files' >/run/nsswitch.conf
chmod 644 /run/nsswitch.conf
mount --bind /run/nsswitch.conf /etc/nsswitch.conf

mount --bind tmp /tmp
mount -t tmpfs tmpfs /var/tmp
mount -t tmpfs tmpfs /dev/shm
mount -o remount,bind,ro /

cd /tmp/home
# The first process of a namespace ignores most signals, so the command must be a child. `timeout` also ends a hang.
exec setsid timeout --foreground --signal KILL 600 setpriv --reuid 1000 --regid 1000 --clear-groups \
    env --default-signal -i PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin HOME=/tmp/home LANG=C.UTF-8 TZ=UTC "$@"
