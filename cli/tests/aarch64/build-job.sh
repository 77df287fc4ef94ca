#!/usr/bin/env bash
# `build-job.sh MACHINE FOLDER` puts the scenarios and programs of `programs.sh` into a folder.
set -euo pipefail
tests=$(realpath "$(dirname "$0")/..")
busybox=$(realpath "$1/root/usr/bin/busybox")
cd "$2"
cp "$tests"/{aarch64/programs.sh,aarch64/*.toml,store.py,bundles/probe.bundle} .
cp "$tests/races/scenario.toml" race.toml
aarch64-linux-gnu-gcc -O2 -g -pthread "$tests/races/unlocked.c" -o unlocked
# Its atomic operations become exclusive sequences.
aarch64-linux-gnu-gcc -O2 -g -pthread -mno-outline-atomics "$tests/races/busy.c" -o busy
GOARCH=arm64 CGO_ENABLED=0 go build -trimpath "$tests/races/owner.go"

# The archive has one image for each processor, as `docker save` writes them. Only that for arm64 has a program.
mkdir -p archive {amd64,arm64}/bin
cp "$busybox" arm64/bin
manifests=()
for architecture in amd64 arm64; do
    tar --create --file "archive/$architecture.tar" --directory $architecture bin
    layer=$(sha256sum "archive/$architecture.tar" | cut -c -64)
    config=$(printf '{"os": "linux", "architecture": "%s", "rootfs": {"diff_ids": ["sha256:%s"]}}' $architecture "$layer")
    name=$(printf %s "$config" | sha256sum | cut -c -64).json
    printf %s "$config" >"archive/$name"
    manifests+=("$(printf '{"Config": "%s", "RepoTags": ["box:latest"], "Layers": ["%s.tar"]}' "$name" $architecture)")
done
echo "[${manifests[0]}, ${manifests[1]}]" >archive/manifest.json
tar --create --file images.tar --directory archive .
rm -r archive amd64 arm64
cat >compose.yaml <<'END'
services:
  box:
    image: box
    platform: linux/arm64
    command: [/bin/busybox, sh, -c, "/bin/busybox uname -m; exec /bin/busybox sleep 1000"]
END
