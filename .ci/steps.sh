# shellcheck shell=bash
# Timed steps, the closing summary and the installation of packages, for `.ci/run` and `.ci/full`.

current_step=
step_started=0
step_started_cpu=0
cpu_seconds=0
summary=()
installer=
scratch=$(mktemp --directory)
# The user's shelf would come before the PATH.
export XDG_DATA_HOME=$scratch/data
trap finish EXIT
# Without these, `finish` would take an interrupted run for a success.
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

# Ends the current step, and starts the one with this name.
step() {
    end_step ok
    current_step=$1
    step_started=$SECONDS
    read_cpu_seconds
    step_started_cpu=$cpu_seconds
    echo "== $current_step"
}

# Ends the current step as skipped, for this reason.
skip() {
    current_step+=": $1"
    end_step SKIPPED
}

# Sets `cpu_seconds` to the user and system time of all commands that have ended.
read_cpu_seconds() {
    # `times` must run in this shell, because a subshell counts only its own children. The second line has the children's times.
    times >"$scratch/times"
    cpu_seconds=$(awk -F '[ms ]+' 'NR == 2 { printf "%d", ($1 + $3) * 60 + $2 + $4 }' "$scratch/times")
}

end_step() {
    local outcome=$1 line
    [ -n "$current_step" ] || return 0
    read_cpu_seconds
    printf -v line '%5d s  %5d CPU s  %-7s  %s' \
        $((SECONDS - step_started)) $((cpu_seconds - step_started_cpu)) "$outcome" "$current_step"
    echo "== $line"
    summary+=("$line")
    current_step=
}

finish() {
    local status=$? job
    if [ "$status" -eq 0 ]; then end_step ok; else end_step FAILED; fi
    # Any other job may stop now. Killing apt would leave packages half installed.
    for job in $(jobs -pr); do
        [ "$job" = "$installer" ] || kill "$job" || true
    done
    wait
    rm -rf "$scratch"
    [ "${#summary[@]}" -gt 0 ] || return 0
    printf '%s\n' '' '== Summary' "${summary[@]}"
    printf '%5d s  %5d CPU s  in total\n' "$SECONDS" "$cpu_seconds"
    [ "$status" -eq 0 ] || echo "No later step has run."
}

# Whether the machine has the contents of a Debian package, from any source.
is_installed() {
    case $1 in
    binutils) command -v size ;;
    etcd-client) command -v etcdctl ;;
    etcd-server) command -v etcd ;;
    fonts-dejavu-core) fc-list --quiet 'DejaVu Sans' ;;
    gcc-aarch64-linux-gnu) command -v aarch64-linux-gnu-gcc ;;
    golang-github-coreos-bbolt-dev) [ -d /usr/share/gocode/src/go.etcd.io/bbolt ] ;;
    golang-github-hashicorp-raft-boltdb-dev) [ -d /usr/share/gocode/src/github.com/hashicorp/raft-boltdb ] ;;
    golang-go) command -v go ;;
    iproute2) command -v ip ;;
    libc6-dev-arm64-cross) [ -e /usr/aarch64-linux-gnu/include/stdio.h ] ;;
    libpython3.11-testsuite) [ -e /usr/lib/python3.11/test/test_os.py ] ;;
    nlohmann-json3-dev) [ -e /usr/include/nlohmann/json.hpp ] ;;
    # Debian's pgbench comes with the server. Its wrapper on the PATH comes with the client, and fails without the server.
    postgresql) pgbench --version ;;
    python3) [ -x /usr/bin/python3 ] ;;
    default-jre-headless) command -v java ;;
    python3-pip) /usr/bin/python3 -c 'import pip' ;;
    python3-wheel) /usr/bin/python3 -c 'import wheel' ;;
    python3-psycopg) /usr/bin/python3 -c 'import psycopg' ;;
    qemu-system-arm) command -v qemu-system-aarch64 ;;
    qemu-user) command -v qemu-aarch64 ;;
    *) command -v "$1" ;;
    esac >/dev/null 2>&1
}

# Installs the missing ones of these Debian packages in the background, so that cargo can compile meanwhile.
start_installing() {
    local package missing=()
    for package in "$@"; do
        is_installed "$package" || missing+=("$package")
    done
    [ "${#missing[@]}" -gt 0 ] || return 0
    echo "== installing ${missing[*]}"
    {
        apt-get update --quiet
        DEBIAN_FRONTEND=noninteractive apt-get install --yes --quiet --no-install-recommends "${missing[@]}"
    } >"$scratch/apt.log" 2>&1 &
    installer=$!
}

await_packages() {
    [ -n "$installer" ] || return 0
    step "wait for packages"
    if ! wait "$installer"; then
        cat "$scratch/apt.log" >&2
        exit 1
    fi
    installer=
}

# The guests depend on the workspace's crates, so a new dependency there changes their lock file too. This compiles nothing.
check_guests_lock() {
    local refresh=(cargo update --workspace --manifest-path seedbed/guests/Cargo.toml)
    if ! "${refresh[@]}" --locked --quiet; then
        echo "If seedbed/guests/Cargo.lock is stale, refresh it with: ${refresh[*]}" >&2
        exit 1
    fi
}

lint_cpp() {
    cppcheck --quiet --enable=warning,style --error-exitcode=1 "$@"
}
