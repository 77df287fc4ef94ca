#!/usr/bin/env bash
# Packs a binary for x86-64 Linux into target/dist. It needs Debian's binutils, dpkg and python3-wheel.
# Usage, from the repository's root: pack.sh SEEDBED LICENSES-THIRD-PARTY
set -euo pipefail
umask 022

seedbed=$1
licences=(LICENSE-MIT LICENSE-APACHE "$2")
summary="deterministic simulation testbed for distributed systems"
read -r _ version _ < <("$seedbed" --version)
# The newest version of a symbol is the oldest glibc that can load the binary.
glibc=$(objdump --private-headers "$seedbed" | grep --only-matching --perl-regexp 'GLIBC_\K2\.\d+' | sort --version-sort | tail -n 1)
# All three packers take their times from here, so one commit gives the same files.
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH

out=$PWD/target/dist
stage=$(mktemp --directory)
trap 'rm -rf "$stage"' EXIT

write_completions() {
    local shell=$1 file=$2
    mkdir -p "$(dirname "$file")"
    "$seedbed" completions "$shell" >"$file"
}

pack_archive() {
    local name=seedbed-$version-x86_64-unknown-linux-gnu
    local tree=$stage/$name
    install -D "$seedbed" "$tree/seedbed"
    cp "${licences[@]}" "$tree"
    "$seedbed" man --out "$tree/man" >/dev/null
    write_completions bash "$tree/completions/seedbed.bash"
    write_completions zsh "$tree/completions/_seedbed"
    write_completions fish "$tree/completions/seedbed.fish"
    tar --create --gzip --file "$out/$name.tar.gz" --directory "$stage" \
        --sort name --owner root --group root --mtime "@$SOURCE_DATE_EPOCH" "$name"
}

# The fields are those of deb-control(5).
pack_deb() {
    local tree=$stage/deb share=$stage/deb/usr/share size
    install -D "$seedbed" "$tree/usr/bin/seedbed"
    mkdir -p "$tree/DEBIAN" "$share/doc/seedbed"
    cat "${licences[@]}" >"$share/doc/seedbed/copyright"
    gzip -9n <CHANGELOG.md >"$share/doc/seedbed/changelog.gz"
    "$seedbed" man --out "$share/man/man1" >/dev/null
    gzip -9n "$share"/man/man1/*
    write_completions bash "$share/bash-completion/completions/seedbed"
    write_completions zsh "$share/zsh/vendor-completions/_seedbed"
    write_completions fish "$share/fish/vendor_completions.d/seedbed.fish"
    size=$(du --summarize --apparent-size -k "$tree" | cut -f 1)
    cat >"$tree/DEBIAN/control" <<EOF
Package: seedbed
Version: $version
Architecture: amd64
Maintainer: $(git log -1 --format='%cn <%ce>')
Depends: libc6 (>= $glibc), libgcc-s1
Installed-Size: $size
Section: devel
Priority: optional
Description: $summary
 Runs your system under partitions, failing disks, wrong clocks and power
 losses, and judges what its clients saw. The same seed gives the same run.
EOF
    dpkg-deb --root-owner-group --build "$tree" "$out" >/dev/null
}

# An installer puts the scripts of a wheel on the PATH (PEP 427). The tag names the oldest glibc (PEP 600).
pack_wheel() {
    local stem=$stage/wheel/seedbed-$version
    install -D "$seedbed" "$stem.data/scripts/seedbed"
    install -D --mode 644 --target-directory "$stem.dist-info/licenses" "${licences[@]}"
    cat >"$stem.dist-info/METADATA" <<EOF
Metadata-Version: 2.1
Name: seedbed
Version: $version
Summary: A $summary
License: MIT OR Apache-2.0
EOF
    cat >"$stem.dist-info/WHEEL" <<EOF
Wheel-Version: 1.0
Generator: wheel
Root-Is-Purelib: false
Tag: py3-none-manylinux_${glibc/./_}_x86_64
EOF
    /usr/bin/python3 -m wheel pack "$stage/wheel" --dest-dir "$out" >/dev/null
}

rm -rf "$out"
mkdir -p "$out"
pack_archive
pack_deb
pack_wheel
cd "$out"
sha256sum seedbed* | tee SHA256SUMS
echo "The files are in target/dist. They need glibc $glibc or newer."
