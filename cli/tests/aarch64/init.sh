#!/bin/sh
# The first process of the emulated machine. It runs the command in `/job/command`, and prints its status.
export PATH=/job:/usr/bin:/opt HOME=/root
mkdir /opt
/usr/bin/busybox --install -s /opt
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
ln -s /proc/self/fd /dev/fd
mkdir -m 1777 /dev/shm
ip link set lo up
cd /job || exit
# Through a pipe, no program sees a terminal.
{
    sh ./command
    echo "the job has ended with status $?"
} 2>&1 </dev/null | cat
poweroff -f
