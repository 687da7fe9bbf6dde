#!/bin/sh
# Starts systemd as the first process of a container that stands in for a host. The container needs CAP_SYS_ADMIN and
# its own cgroup namespace, but no privileged mode: the kernel's global settings stay read-only.
set -eu

# Docker mounts the container's cgroups read-only.
awk '$2 ~ "^/sys/fs/cgroup" { print $2 }' /proc/self/mounts | while read -r dir; do
  mount -o remount,bind,rw "$dir"
done
# These settings belong to the container's network namespace. A Docker engine in the container writes to them.
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net

export container=docker
# Since version 256, systemd needs this argument if the host uses cgroup v1.
exec /lib/systemd/systemd SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1
