#!/usr/bin/env bash
# usage: scripts/deps.sh [NAME…]
#
# Installs missing packages on Debian or Ubuntu, and starts a Docker engine if none is running. Without arguments it installs
# everything that the tests and the demo need, which is all but the last five rows. If nothing is missing, it is
# fast and does not need root.
#
#   git          git, the CA certificates for https remotes, and the ssh client
#   cc           gcc, libc6-dev and make; go test -race links with C
#   network      ip, iptables and nftables
#   docker       network and a running engine; an existing engine, also one in DOCKER_HOST, is left alone
#   busybox      the static busybox that the test images are built from
#   rabbitmq     the broker's binaries; its system service stays off
#   prometheus   for the tests of the alert rules; its system service stays off
#   chromium     a browser and a font, for the tests of the web UI
#   https        pebble (an ACME server), nginx and Caddy; their system services stay off
#   curl, jq     for the examples in docs/api.md
#   nodejs       for the tests of JavaScript actions
#   python3      the system's Python, for the test of its missing modules
#   debootstrap  for the Debian images
#   git-lfs      for nodes that build repositories with LFS files
#   registry     docker-registry, for the tests of image builds and sharing; its system service stays off
#   build-tools  ccache, Gradle and Bazel, for the tests of the compiler cache
#   qemu, podman for `make test-vm` and `make test-podman`; Podman's system services stay off
#   dbus         the system bus, if systemd runs; a node that is not root needs it to limit its jobs
#   docker-compose, gh, shellcheck, vagrant, zip, zstd   the Debian packages
set -eu

say() { printf 'deps: %s\n' "$*" >&2; }
die() { say "$*"; exit 1; }
have() { command -v "$1" >/dev/null 2>&1; }
systemd_runs() { [ -d /run/systemd/system ]; }
root_or_die() { [ "$(id -u)" = 0 ] || die "$1 needs root; run: sudo $0 $2"; }

lists_are_fresh() {
  [ -n "$(find /var/lib/apt/lists -maxdepth 1 -name '*Packages*' -mmin -1440 -print -quit 2>/dev/null)" ]
}

update() { say "apt-get update"; apt-get -qq -o DPkg::Lock::Timeout=300 update; }

# install WHAT PACKAGE… installs packages with apt. Cached package lists may name files that the mirror no longer has,
# so a failed installation is retried once with fresh lists.
install() {
  local what=$1 fresh=1
  shift
  root_or_die "installing $*" "$what"
  export DEBIAN_FRONTEND=noninteractive
  lists_are_fresh || { update; fresh=0; }
  say "installing $*"
  local log=/var/log/narwhal-deps.log apt
  apt=(apt-get -qq -y --no-install-recommends -o DPkg::Lock::Timeout=300 -o Dpkg::Use-Pty=0 install "$@")
  "${apt[@]}" >>"$log" 2>&1 </dev/null && return
  if [ "$fresh" = 1 ]; then
    update
    "${apt[@]}" >>"$log" 2>&1 </dev/null && return
  fi
  tail -n 15 "$log" >&2
  die "apt could not install $*; its log is $log"
}

git_deps() {
  if ! have git || ! have ssh || [ ! -e /etc/ssl/certs/ca-certificates.crt ]; then
    install git git ca-certificates openssh-client
  fi
}

cc_deps() {
  if ! have gcc || ! have make || [ ! -e /usr/include/stdlib.h ]; then install cc gcc libc6-dev make; fi
}

dbus_deps() {
  if ! systemd_runs || [ -S /run/dbus/system_bus_socket ]; then return; fi
  install dbus dbus
  systemctl start dbus
}

busybox_deps() {
  # The package busybox installs a dynamically linked binary at the same path. Only the static one runs in an empty image.
  [ "$(dpkg-query -Wf '${db:Status-Status}' busybox-static 2>/dev/null || true)" = installed ] || install busybox busybox-static
}

engine_responds() { docker version --format '{{.Server.Version}}' >/dev/null 2>&1; }

# The engine-failure and partition tests create network namespaces and block traffic between them. The job firewall
# needs nft.
network_deps() {
  if ! have ip || ! have iptables || ! have nft; then install network iproute2 iptables nftables; fi
}

docker_deps() {
  network_deps
  if have docker && engine_responds; then return; fi
  [ -z "${DOCKER_HOST:-}" ] || die "DOCKER_HOST is $DOCKER_HOST and no engine responds there; start it or unset DOCKER_HOST"
  # If the kernel has AppArmor enabled, the engine starts no container without the profile parser.
  if grep -qsx Y /sys/module/apparmor/parameters/enabled && ! have apparmor_parser; then install docker apparmor; fi
  have dockerd || install docker docker.io
  # Since Debian 13, the client is a separate package.
  have docker || install docker docker-cli
  engine_responds || start_engine
  say "Docker engine $(docker version --format '{{.Server.Version}}') is running"
}

# Installing the package starts the engine, unless /usr/sbin/policy-rc.d forbids it (as in container images) or the
# host has no systemd.
start_engine() {
  root_or_die "starting a Docker engine" docker
  local log=/var/log/narwhal-dockerd.log pid=""
  if systemd_runs; then
    systemctl enable --now docker >&2 || die "systemd could not start docker; see: journalctl -u docker"
  else
    remove_stale_pid_files
    say "starting dockerd, log in $log"
    # Use a new session, so that the engine outlives the terminal and make.
    # shellcheck disable=SC2046 # engine_flags prints words
    setsid dockerd $(engine_flags) >>"$log" 2>&1 </dev/null &
    pid=$!
  fi
  local deadline=$((SECONDS + 60))
  until engine_responds; do
    if [ -n "$pid" ] && ! kill -0 "$pid" 2>/dev/null; then tail -n 15 "$log" >&2; die "dockerd exited; its log is $log"; fi
    [ "$SECONDS" -lt "$deadline" ] || die "the Docker engine did not respond within 60 s"
    sleep 0.2
  done
}

# engine_flags keeps a test-only dockerd from changing the host's firewall and routing. dockerd refuses to start if
# daemon.json sets the same option as a flag, so those flags are omitted.
engine_flags() {
  local key
  for key in iptables ip6tables ip-forward; do
    grep -qs "\"$key\"" /etc/docker/daemon.json || echo "--$key=false"
  done
}

# A killed dockerd leaves its PID files. The next one refuses to start if another process has reused one of the PIDs.
remove_stale_pid_files() {
  local file pid
  for file in /var/run/docker.pid /var/run/docker/containerd/containerd.pid; do
    [ -e "$file" ] || continue
    pid=$(cat "$file")
    # A zombie still has its PID, but no executable.
    case $(readlink "/proc/$pid/exe" 2>/dev/null || true) in
      */dockerd | */containerd) ;;
      *) rm -f "$file" ;;
    esac
  done
}

# install_quietly WHAT PACKAGE… installs a package without starting or enabling its service. The tests start their
# own servers on loopback.
install_quietly() {
  local what=$1 policy=""
  root_or_die "installing $2" "$what"
  if [ ! -e /usr/sbin/policy-rc.d ]; then
    policy=/usr/sbin/policy-rc.d
    # Remove the file on any exit, or no package could start its service again.
    trap 'rm -f /usr/sbin/policy-rc.d' EXIT
    printf '#!/bin/sh\nexit 101\n' >"$policy"
    chmod 755 "$policy"
  fi
  install "$@"
  if [ -n "$policy" ]; then rm -f "$policy"; trap - EXIT; fi
  if systemd_runs; then systemctl disable --quiet "$2" 2>/dev/null || true; fi
}

# The scripts of Debian's rabbitmq-server leave an epmd behind, which listens on all addresses.
rabbitmq_deps() {
  [ ! -x /usr/lib/rabbitmq/bin/rabbitmq-server ] || return 0
  local epmd_before=0
  { have epmd && epmd -names >/dev/null 2>&1; } && epmd_before=1
  install_quietly rabbitmq rabbitmq-server
  if systemd_runs; then systemctl disable --quiet epmd.service epmd.socket 2>/dev/null || true; fi
  # epmd refuses to exit while a node is registered, so this cannot affect another broker.
  [ "$epmd_before" = 1 ] || epmd -kill >/dev/null 2>&1 || true
}

nodejs_deps() { have node || install nodejs nodejs; }

python3_deps() { [ -x /usr/bin/python3 ] || install python3 python3; }

build_tools_deps() {
  if ! have ccache || ! have gradle || ! have bazel || ! have javac; then
    install build-tools ccache gradle bazel-bootstrap default-jdk-headless
  fi
}

prometheus_deps() { have prometheus || install_quietly prometheus prometheus; }

registry_deps() { have docker-registry || install_quietly registry docker-registry; }

qemu_deps() {
  if ! have qemu-system-x86_64 || ! have qemu-img || ! have mke2fs || ! have ssh; then
    install qemu qemu-system-x86 qemu-utils e2fsprogs openssh-client
  fi
}

podman_deps() {
  if ! have podman || ! have catatonit || [ ! -x /usr/lib/podman/aardvark-dns ]; then
    install_quietly podman podman netavark aardvark-dns catatonit
    if systemd_runs; then systemctl disable --quiet podman.socket; fi
  fi
}

https_deps() {
  have pebble || install https pebble
  [ -x /usr/sbin/nginx ] || install_quietly https nginx
  have caddy || install_quietly https caddy
}

# Without a font, Chromium renders no text.
chromium_deps() {
  if ! have chromium || ! [ -d /usr/share/fonts/truetype/dejavu ]; then install chromium chromium fonts-dejavu-core; fi
}

program_deps() { have "$1" || [ -x "/usr/sbin/$1" ] || install "$1" "$1"; }

# Run one installer at a time, because make starts several scripts that call this one.
if [ "$(id -u)" = 0 ]; then
  exec 9>/run/narwhal-deps.lock
  flock -w 900 9 || die "another deps.sh has run for 15 minutes"
fi

[ $# -gt 0 ] || set -- git cc https docker busybox rabbitmq debootstrap chromium prometheus curl jq git-lfs nodejs python3
for want in "$@"; do
  case $want in
    https) https_deps 9>&- ;;
    build-tools) build_tools_deps 9>&- ;;
    git | cc | busybox | dbus | network | docker | rabbitmq | chromium | prometheus | registry | qemu | podman | nodejs | python3)
      "${want}_deps" 9>&- ;;
    debootstrap | curl | jq | gh | git-lfs | docker-compose | shellcheck | vagrant | zip | zstd) program_deps "$want" 9>&- ;;
    *) die "unknown argument $want; see the list at the top of $0" ;;
  esac
done
