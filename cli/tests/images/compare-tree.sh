#!/bin/bash
# Compares the files that a guest sees in an image with those of `umoci unpack`. It needs root and a static BusyBox.
set -euo pipefail

seedbed=${1:?usage: compare-tree.sh SEEDBED LAYOUT NAME}
layout=$2
name=$3
scratch=$(mktemp -d)
trap 'rm -rf --one-file-system "$scratch"' EXIT

umoci unpack --image "$layout:$name" "$scratch/unpacked"
root=$scratch/unpacked/rootfs
tools=$root/compare
mkdir "$tools"
cp /bin/busybox "$tools"

# Seedbed supplies the skipped paths, and makes the folders above them if the image lacks those.
for path in /compare /proc /sys /dev /run/antithesis /etc/{hosts,hostname,resolv.conf,mtab} /usr/lib/libvoidstar.so; do
    while [ ! -d "$root$(dirname "$path")" ]; do path=$(dirname "$path"); done
    echo "-path $path -prune -o"
done >"$tools/skipped"

# umoci gives the present time to a folder that no layer lists, so the times of folders are left out.
cat >"$tools/list" <<'SCRIPT'
box=/compare/busybox
each() { $box find / $($box cat /compare/skipped) "$@" '{}' +; }
{
    each -type d -exec $box stat -c '%n %A %u %g'
    each ! -type d -exec $box stat -c '%N %A %u %g %s %h %Y'
    each -type f -exec $box md5sum
} | $box sort
SCRIPT
chroot "$root" /compare/busybox sh /compare/list >"$tools/expected"
[ -s "$tools/expected" ]

cat >"$scratch/tree.toml" <<SCENARIO
name = "tree"
[test]
image = "$name"
user = "0"
volumes = [{ at = "/compare", host = "$tools" }]
first = [
    "/compare/busybox sh -c '. /compare/list >/dev/shm/seen'",
    "/compare/busybox diff /compare/expected /dev/shm/seen",
]
SCENARIO
"$seedbed" run "$scratch/tree.toml" --images "$layout"
echo "$name: $(wc -l <"$tools/expected") lines agree"
