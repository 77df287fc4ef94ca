#!/usr/bin/env bash
# Installs each release file in a new Debian root, and uses it as a user other than root. It needs root.
# Usage: install.sh FOLDER_OF_FILES NEW_ROOT
set -euo pipefail
root=$2

mmdebstrap --quiet --variant=essential --include=libgcc-s1,python3-venv,redis-server bookworm "$root"
cp -r "$1" "$root/files"
install --directory --owner nobody "$root/home/user"
as_user=(chroot --userspec nobody:nogroup "$root" env --ignore-environment --chdir /home/user HOME=/home/user PATH=/usr/bin sh -ec)

try() {
    local installation=$1 seedbed=$2 start=$SECONDS
    # The quickstart needs no /proc.
    unshare --net "${as_user[@]}" "$installation; $seedbed run quickstart" | grep '^verdict *Ok'
    echo "$seedbed took $((SECONDS - start)) s to that verdict"
    local sweep="$seedbed sweep lock/scenario.toml --seeds 0..100 --max-failures 1 || [ \$? -eq 1 ]"
    unshare --net --pid --fork --mount-proc="$root/proc" "${as_user[@]}" \
        "rm -rf lock; $seedbed new lock --from examples/paused-lock; $sweep" | grep 'finding linearizable'
}

try 'tar xf /files/*.tar.gz' 'seedbed-*/seedbed'
try 'python3 -m venv venv; venv/bin/pip install --quiet --no-index /files/*.whl' venv/bin/seedbed
chroot "$root" sh -c 'dpkg --install /files/*.deb'
try : seedbed
