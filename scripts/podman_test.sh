#!/usr/bin/env bash
# usage: scripts/podman_test.sh [-test.FLAG…]
#
# Runs the tests of ./executor on Debian's Podman, through its Docker-compatible socket. Needs root, and the test images
# in Docker. Podman gets its own storage and its own mount and network namespaces. In those, its socket replaces Docker's.
set -eu
cd "$(dirname "$0")/.."

# These tests cannot pass on Podman 4.3. docs/docker.md has the main differences for users.
skip=(
  # It ignores enable_icc=false, and checks the image before the mounts.
  TestJobsCannotReachEachOther TestCheckEngineFindsInvisibleMounts
  # It cannot change a container's limits.
  TestBurstingJobsShareAPartialNode/docker TestCrashWhileTakingWarmContainer/limited TestWarmContainerLosesItsCPULimit
  TestSharedMemoryOfAWarmContainer TestWarmContainerGetsJobSettings TestConformance/warm
  # Its events do not tell who stopped a container.
  TestJobStopsItself TestStoppedFromOutside TestStepContainerStoppedFromOutside
  # It gives no reason if a container's program is missing when a client attaches.
  TestBuilderCheck TestBuilderCheckContainerIsSwept
  # It rejects Docker's client in `docker commit` and `docker run -i`, and omits the labels of `--mount` volumes.
  TestCommittedImageHasNoOwner TestImagesOfComposeProjectAreRemoved TestDockerSocket TestJobsDockerObjectsAreRemoved
  TestSweepRemovesAllAttemptResources
  # buildah 1.28 cannot remount a file in its containers.
  TestImageBuildMounts/file
  # It fails to remove a paused container.
  TestUnresponsiveWarmContainer
  # It cannot copy a file that is a volume out of a container.
  TestCABundleLeavesVolumesAlone
  # These imitate Docker's own behaviour, or start a Docker engine.
  TestEscapeNodePorts/network_of_an_older_release TestNetworkCreatedAfterCrash TestEngineIsKilledAndRestarted
  TestImageSharing TestAdoptWithLegacySecretFile
  # This one is about Docker's limit of 31 networks. Podman needs too long to start its 128 containers.
  TestManyNetworks
)

if [ -z "${NARWHAL_PODMAN_DIR:-}" ]; then
  scripts/deps.sh podman
  NARWHAL_PODMAN_DIR=$(mktemp -d)
  export NARWHAL_PODMAN_DIR
  trap 'rm -rf --one-file-system "$NARWHAL_PODMAN_DIR"' EXIT
  # The network namespace has no access to the module proxy.
  go test -c -o "$NARWHAL_PODMAN_DIR/executor.test" ./executor
  unshare --mount --net --propagation private scripts/podman_test.sh "$@"
  exit
fi

tree=$PWD dir=$NARWHAL_PODMAN_DIR
cd "$dir" # Podman's monitor writes a file to its directory after an OOM kill
ip link set lo up
mkdir -p /var/lib/containers /run/containers /run/libpod /etc/containers/networks
for path in /var/lib/containers /run/containers /run/libpod /etc/containers/networks; do
  mkdir -p "$dir$path"
  mount --bind "$dir$path" "$path"
done
# By default, Podman raises a container's limits above those of this process, and needs systemd.
export CONTAINERS_CONF=$dir/containers.conf DISABLE_HC_SYSTEMD=true
cat >"$CONTAINERS_CONF" <<'TEXT'
[containers]
default_ulimits = ["nofile=8192:8192", "nproc=8192:8192"]
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "netavark"
TEXT
# Like Docker, use plain HTTP for registries on loopback.
export CONTAINERS_REGISTRIES_CONF=$dir/registries.conf
printf '[[registry]]\nlocation = "127.0.0.1"\ninsecure = true\n' >"$CONTAINERS_REGISTRIES_CONF"
for image in narwhal/busybox:test narwhal/debian:local narwhal/buildah:test; do
  docker save "$image" | podman load --quiet >/dev/null
  podman tag "$image" "docker.io/$image"
done

# run_health_checks replaces the systemd timers with which Podman runs health checks.
run_health_checks() {
  local id
  while sleep 1; do
    for id in $(podman ps --quiet --filter health=starting); do
      podman healthcheck run "$id" >/dev/null 2>&1 || true
    done
  done
}

podman system service --time 0 "unix://$dir/podman.sock" >"$dir/podman.log" 2>&1 &
service=$! timer=""
trap 'kill $timer "$service"; podman rm --all --force --time 0 >/dev/null' EXIT
until [ -S "$dir/podman.sock" ]; do
  kill -0 "$service" || { cat "$dir/podman.log" >&2; exit 1; }
  sleep 0.1
done
mount --bind "$dir/podman.sock" /var/run/docker.sock
run_health_checks &
timer=$!
# Tests use the address of the default bridge, which exists only while it has a container.
podman run --detach narwhal/busybox:test sleep inf >/dev/null

cd "$tree/executor"
pattern=$(printf '^%s$|' "${skip[@]}")
"$dir/executor.test" -test.timeout 40m -test.skip "${pattern%|}" "$@"
