#!/usr/bin/env bash
# usage: scripts/vm.sh image
#        scripts/vm.sh DIR start | stop | ssh [COMMAND…] | tunnel SSH-FLAG… | kill
#
# Runs Debian 13 in QEMU, with cgroup v2, systemd, AppArmor and Docker. `make test-vm` uses it. The guest has the address
# 10.0.2.15, no default route and no outside network. Only SSH is forwarded, from loopback.
#
#   image    build the disk image from Debian's packages, unless $NARWHAL_CACHE has it; needs root and 3 GB
#   start    boot, and wait for Docker. DIR holds the changes to the disk, and console.log.
#   stop     shut down
#   ssh      run a command as root
#   tunnel   add port forwardings, such as -L 127.0.0.1:9797:127.0.0.1:9797, until the guest stops
#   kill     cut the power
#
# Variables: VM_PORT (the SSH port; 23022), VM_ACCEL (tcg, or kvm)
set -eu

say() { printf 'vm: %s\n' "$*" >&2; }
die() { say "$*"; exit 1; }

here=$(cd "$(dirname "$0")" && pwd)
cache=${NARWHAL_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/narwhal}
image=$cache/vm-$(sha256sum <"$here/vm_image.sh" | cut -c1-16)
port=${VM_PORT:-23022}

build_image() {
  "$here/deps.sh" qemu
  [ ! -d "$image" ] || return 0
  "$here/deps.sh" debootstrap
  say "building the image, about six minutes"
  rm -rf --one-file-system "$cache"/vm-*
  mkdir -p "$image.new"
  # The mounts for the chroot stay in a private namespace.
  unshare --mount --propagation private "$here/vm_image.sh" "$image.new" >"$cache/vm.log" 2>&1 ||
    { tail -n 15 "$cache/vm.log" >&2; die "could not build the image; the log is $cache/vm.log"; }
  mv "$image.new" "$image"
}

# A new SSH connection takes seconds without KVM, so all commands share one.
connect() {
  ssh -F none -i "$image/key" -p "$port" -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \
    -o LogLevel=ERROR -o ConnectTimeout=60 -o ControlMaster=auto -o ControlPath="$dir/ssh" -o ControlPersist=yes "$@"
}
guest() { connect root@127.0.0.1 "$@"; }
runs() { [ -s "$dir/pid" ] && grep -qsF "$dir/disk.qcow2" "/proc/$(cat "$dir/pid")/cmdline"; }
wait_for_exit() { while runs; do sleep 0.5; done; }

start() {
  [ -d "$image" ] || die "there is no image; run: $0 image"
  [ -e "$dir/disk.qcow2" ] || qemu-img create -q -f qcow2 -F raw -b "$image/disk.img" "$dir/disk.qcow2"
  qemu-system-x86_64 -accel "${VM_ACCEL:-tcg}" -cpu qemu64 -smp 2 -m 3G \
    -nodefaults -display none -serial "file:$dir/console.log" -daemonize -pidfile "$dir/pid" \
    -kernel "$image/vmlinuz" -initrd "$image/initrd.img" \
    -append 'root=/dev/vda rw console=ttyS0 mitigations=off systemd.default_device_timeout_sec=600' \
    -drive "file=$dir/disk.qcow2,if=virtio,cache=unsafe" -device virtio-rng-pci \
    -nic "user,model=virtio-net-pci,restrict=on,hostfwd=tcp:127.0.0.1:$port-10.0.2.15:22"
  until guest systemctl is-active --quiet docker 2>/dev/null; do
    if ! runs || grep -qs 'Kernel panic' "$dir/console.log" || [ "$SECONDS" -ge 900 ]; then
      tail -n 15 "$dir/console.log" >&2
      die "the guest did not boot"
    fi
    sleep 2
  done
}

if [ "$*" = image ]; then
  build_image
  exit
fi
[ $# -ge 2 ] || die "missing arguments; see the usage at the top of $0"
mkdir -p "$1"
dir=$(realpath "$1") command=$2
shift 2
case $command in
  start) start ;;
  stop) if runs; then guest systemctl poweroff || true; wait_for_exit; fi ;; # the connection can close first
  ssh) guest "$@" ;;
  tunnel) connect -O forward "$@" root@127.0.0.1 ;;
  kill) if runs; then kill -KILL "$(cat "$dir/pid")"; wait_for_exit; fi ;;
  *) die "unknown command $command; see the usage at the top of $0" ;;
esac
