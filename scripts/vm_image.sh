#!/usr/bin/env bash
# usage: scripts/vm_image.sh DIR
#
# Writes the guest of scripts/vm.sh to DIR: disk.img, vmlinuz, initrd.img and an SSH key. Run it through `vm.sh image`.
# Besides Docker, the guest has a registry on port 5000, and two root file systems for `docker import`:
#
#   /root/busybox.tar   a shell and the usual commands
#   /root/tools.tar     the same, with buildah and the Docker client
set -eu

dir=$1
root=$dir/root
packages=(linux-image-cloud-amd64 systemd systemd-sysv dbus udev kmod apparmor docker.io docker-cli docker-registry
  git git-lfs nftables iptables iproute2 procps ca-certificates openssh-server busybox-static buildah netavark)

install_packages() {
  local mirror proxy=""
  # shellcheck disable=SC2016 # the variables are apt's
  mirror=$(apt-get indextargets --format '$(CODENAME) $(COMPONENT) $(REPO_URI)' 'Created-By: Packages' |
    awk '$1 !~ /-/ && $2 == "main" { print $3; exit }')
  eval "$(apt-config shell proxy Acquire::http::Proxy)"
  export http_proxy=${proxy:-${http_proxy:-}} DEBIAN_FRONTEND=noninteractive LC_ALL=C
  debootstrap --variant=minbase --arch=amd64 trixie "$root" ${mirror:+"$mirror"}
  printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
  chmod +x "$root/usr/sbin/policy-rc.d"
  echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/unsafe-io"
  cp /etc/hosts "$root/etc/hosts"
  chroot "$root" mount -t proc proc /proc
  chroot "$root" apt-get -q update
  chroot "$root" apt-get -qy --no-install-recommends install "${packages[@]}"
  chroot "$root" apt-get clean
  rm -r "$root/usr/sbin/policy-rc.d" "$root"/var/lib/apt/lists/*
}

# make_root_file_systems runs in the chroot. Loading a whole Debian into the guest's engine would take minutes.
make_root_file_systems() {
  mkdir -p /tmp/image/{bin,etc,root}
  cd /tmp/image
  mkdir -m 1777 tmp
  mkdir -p var && mkdir -m 1777 var/tmp
  cp /bin/busybox bin/
  chroot . /bin/busybox --list | grep -vx busybox | xargs -I{} ln -s busybox bin/{}
  printf 'root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/tmp:/bin/false\n' >etc/passwd
  printf 'root:x:0:\nnogroup:x:65534:\n' >etc/group
  tar -cf /root/busybox.tar .
  # ldd prints the names of the programs too.
  ldd /usr/bin/buildah /usr/lib/podman/netavark /usr/bin/docker | grep -oE '/[^ :]+' | sort -u |
    xargs cp --dereference --parents -t .
  cp -r --parents /etc/containers /etc/ssl/certs/ca-certificates.crt /usr/share/containers .
  tar -cf /root/tools.tar .
  rm -r /tmp/image
}

configure() {
  chroot "$root" systemctl --quiet enable systemd-networkd
  chroot "$root" systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer systemd-networkd-wait-online.service
  echo vm >"$root/etc/hostname"
  printf '127.0.0.1 localhost\n127.0.1.1 vm\n' >"$root/etc/hosts"
  : >"$root/etc/resolv.conf"
  echo '/dev/vda / ext4 defaults 0 1' >"$root/etc/fstab"
  printf '[Match]\nName=en*\n[Network]\nAddress=10.0.2.15/24\n' >"$root/etc/systemd/network/lan.network"
  # Containers reach the registry at the guest's address. Nothing outside the guest does.
  cat >"$root/etc/docker/registry/config.yml" <<'TEXT'
version: 0.1
log: {level: warn}
storage:
  filesystem: {rootdirectory: /var/lib/docker-registry}
http: {addr: ":5000"}
TEXT
  ssh-keygen -q -t ed25519 -N '' -C vm -f "$dir/key"
  install -D -m 600 "$dir/key.pub" "$root/root/.ssh/authorized_keys"
}

install_packages
chroot "$root" bash -euc "$(declare -f make_root_file_systems); make_root_file_systems"
configure
umount "$root/proc"
cp "$root"/boot/vmlinuz-* "$dir/vmlinuz"
cp "$root"/boot/initrd.img-* "$dir/initrd.img"
mke2fs -q -t ext4 -d "$root" "$dir/disk.img" 20G
rm -rf --one-file-system "$root"
