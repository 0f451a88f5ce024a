#!/bin/sh
# Installs each package of the server in a clean root and checks it. `cargo xtask package --verify` runs this.
#
# Usage: verify.sh [--root DIRECTORY] PACKAGE...
# Needs root, debootstrap and lintian. The root comes from debootstrap's default mirror or from QUORATE_DEBIAN_MIRROR,
# and is kept in DIRECTORY for later runs. Each package gets its own copy of it, without a network.
set -eu

# Debian 13. Its Python and Node.js only install the server.
SUITE=trixie

step() { echo "verify: $*"; }
fail() { echo "verify: FAILED: $*" >&2; exit 1; }

# Retries a command for up to a minute.
eventually() {
    for _ in $(seq 120); do
        "$@" >/dev/null 2>&1 && return
        sleep 0.5
    done
    "$@"
}

# Runs a command in namespaces that end every mount and process with it.
isolated() { unshare --mount --pid --fork --kill-child "$@"; }

logged() { "$@" >"$work/log" 2>&1 || { tail "$work/log"; fail "$*"; }; }

prepare_root() {
    [ ! -e "$1/.prepared" ] || return 0
    mkdir -p "$1"
    [ -z "$(ls -A "$1")" ] || fail "$1 is neither empty nor a prepared root; choose another directory"
    step "debootstrap"
    chmod 755 "$1"
    logged isolated debootstrap --variant=minbase --include=ca-certificates,systemd,iproute2,man-db "$SUITE" "$1" \
        ${QUORATE_DEBIAN_MIRROR:+"$QUORATE_DEBIAN_MIRROR"}
    # debootstrap does not resolve virtual packages, on which npm depends.
    logged isolated --mount-proc="$1/proc" env DEBIAN_FRONTEND=noninteractive chroot "$1" sh -ec \
        'apt-get update; apt-get install --yes --no-install-recommends python3-venv npm; apt-get clean'
    touch "$1/.prepared"
}

outside() {
    work=$(mktemp -d "${TMPDIR:-/var/tmp}/quorate-verify.XXXXXX")
    trap 'rm -rf --one-file-system "$work"' EXIT
    trap 'exit 1' INT TERM
    clean=$work/clean
    if [ "${1:-}" = --root ]; then clean=$2; shift 2; fi
    [ -f "${1:-}" ] || fail "usage: verify.sh [--root DIRECTORY] PACKAGE..."
    prepare_root "$clean"

    for package; do
        step "${package##*/}"
        case $package in *.deb) lintian --fail-on error,warning --tag-display-limit 0 "$package" ;; esac
        cp -a "$clean/." "$work/root"
        cp "$package" "$work/root/"
        cp "$0" "$work/root/verify.sh"
        isolated --net --mount-proc="$work/root/proc" env -i HOME=/root PATH=/usr/local/sbin:/usr/sbin:/usr/bin \
            chroot "$work/root" sh /verify.sh --inside "/${package##*/}"
        rm -rf --one-file-system "$work/root"
    done
    step "all checks passed"
}

# Follows the README from the installation to the first call, and reports how long that took.
check_first_call() {
    started=$(date +%s)
    case $1 in
        *.whl)
            python3 -m venv venv
            venv/bin/pip install --quiet --no-index "$1"
            PATH=$PWD/venv/bin:$PATH
            ;;
        *)
            npm install --offline --no-audit --no-fund "$1"
            PATH=$PWD/node_modules/.bin:$PATH
            ;;
    esac
    quorate dev >dev.log &
    node=$!
    eventually quorate node list
    quorate plugin example counter
    quorate plugin upload demo/counter@1 counter.wasm
    quorate group create demo/visits --plugin demo/counter@1
    [ "$(quorate submit demo/visits 'add 3')" = 3 ] || fail "the counter must answer 3"
    step "${1#/}: $(($(date +%s) - started)) s from the start of the installation to the first answer"
    kill "$node"
    wait "$node"

    step "quorate dev --nacos"
    quorate dev --nacos >dev.log &
    eventually quorate group describe nacos/naming
    check_contents
}

check_contents() {
    step "templates, included plugins and client libraries"
    for language in rust c js ts python go; do
        quorate plugin new "in-$language" --lang "$language" >/dev/null
        [ -d "in-$language/quorate" ] || fail "a new plugin in $language must contain its SDK"
    done
    for plugin in counter kv lock queue naming config; do quorate plugin example "$plugin" >/dev/null; done
    for language in python typescript go java rust; do quorate library "$language"; done
}

# Starts a unit's ExecStart line in the background, with the unit's user and environment file.
start_unit() {
    unit=/usr/lib/systemd/system/$1.service
    user=$(sed -n 's/^User=//p' "$unit")
    setpriv --reuid "$user" --regid "$user" --init-groups --no-new-privs \
        sh -ac ". /etc/default/$1; exec $(sed -n 's/^ExecStart=//p' "$unit")" &
}

as_quorate() { setpriv --reuid quorate --regid quorate --init-groups --no-new-privs "$@"; }

check_debian_package() {
    # systemd does not run here. A stand-in for systemctl records what the maintainer scripts ask of it.
    mkdir -p /run/systemd/system
    printf '#!/bin/sh\necho "$*" >>/systemctl.log\n' >/usr/local/sbin/systemctl
    chmod +x /usr/local/sbin/systemctl

    step "install"
    dpkg --install "$1"
    quorate --version
    quorate-nacos --version
    man --where quorate quorate-group-create quorate-nacos
    bash -c '. /usr/share/bash-completion/completions/quorate && complete -p quorate'

    check_contents

    step "systemd-analyze"
    for unit in quorate.service quorate-backup.service quorate-gateway.service quorate-nacos.service; do
        complaints=$(systemd-analyze verify "$unit" 2>&1) && [ -z "$complaints" ] || fail "$complaints"
        # The threshold is an exposure level of 2.0 out of 10.
        systemd-analyze security --offline=true --threshold=20 "$unit" >/security.txt || fail "$(cat /security.txt)"
        tail -n 1 /security.txt
    done

    step "quorate demo"
    as_quorate timeout 600 quorate demo

    step "the packaged configuration"
    install -d -o quorate -g quorate -m 700 /var/lib/quorate
    start_unit quorate
    node=$!
    install -d -o quorate-nacos -g quorate-nacos -m 700 /var/cache/quorate-nacos
    start_unit quorate-nacos
    gateway=$!
    eventually quorate group describe nacos/naming
    as_quorate sh -c "$(sed -n 's/^ExecReload=//p' /usr/lib/systemd/system/quorate.service)"

    step "upgrade"
    dpkg --install "$1"
    quorate node list
    if grep -v daemon-reload /systemctl.log; then fail "installing must not enable, start or stop a service"; fi
    kill "$gateway" "$node"
    wait "$gateway"
    wait "$node"

    step "purge"
    dpkg --purge quorate | tee /purge.log
    grep -q 'stop .*quorate.service' /systemctl.log || fail "removing the package must stop the node"
    [ -f /var/lib/quorate/identity ] || fail "purging must keep the data directory"
    grep -q '/var/lib/quorate was kept' /purge.log || fail "purging must report the kept data directory"
    [ ! -e /etc/quorate ] || fail "purging must remove the configuration"
}

inside() {
    if command -v cargo || command -v rustc; then fail "the root must not contain Rust"; fi
    ip link set lo up
    mkdir -m 755 /project
    cd /project
    case $1 in
        *.deb) check_debian_package "$1" ;;
        *) check_first_call "$1" ;;
    esac
}

case "${1:-}" in
    --inside) inside "$2" ;;
    *) outside "$@" ;;
esac
