#!/bin/bash
# Builds the three images of examples/double-payment without an engine or a registry, into one archive like that of
# `docker save`. It needs root, mmdebstrap, buildah, jq and Debian's packages.
set -euo pipefail
umask 022

out=${1:?usage: build-shop.sh OUT}
shop=$(dirname "$0")/../../../examples/double-payment
scratch=$(mktemp -d)
trap 'rm -rf --one-file-system "$scratch"' EXIT

# Unlike overlay, vfs works on any file system.
buildah=(buildah --root "$scratch/storage" --runroot "$scratch/run" --storage-driver vfs)

# A stand-in for the published base. Its policy keeps packages from starting their servers: see invoke-rc.d(8).
printf '#!/bin/sh\nexit 101\n' >"$scratch/policy-rc.d"
mmdebstrap --variant=minbase --dpkgopt=force-unsafe-io --dpkgopt=path-exclude=/usr/share/{doc,info,locale,man}/'*' \
    trixie "$scratch/base"
install "$scratch/policy-rc.d" "$scratch/base/usr/sbin"
# These come from the host, and an engine supplies its own.
rm -rf --one-file-system "$scratch"/base/{dev/*,etc/hostname,etc/resolv.conf}
base=$("${buildah[@]}" from scratch)
"${buildah[@]}" add "$base" "$scratch/base" /
"${buildah[@]}" config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$base"
"${buildah[@]}" commit --rm "$base" debian:trixie-slim

# buildah writes one image to an archive. Its files are named by digest, so only the manifests need merging.
mkdir "$scratch/all"
for name in db api test; do
    "${buildah[@]}" build --pull-never --isolation chroot --format docker --file "$shop/$name.Dockerfile" \
        --tag "docker-archive:$scratch/$name.tar:shop-$name:latest" "$shop"
    tar -xf "$scratch/$name.tar" -C "$scratch/all" --exclude repositories
    mv "$scratch/all/manifest.json" "$scratch/$name.json"
done
jq --slurp add "$scratch"/*.json >"$scratch/all/manifest.json"
(cd "$scratch/all" && tar -c -- *) >"$out"
