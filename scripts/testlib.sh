# shellcheck shell=bash
# The common start of the *_test.sh scripts. It limits the run to $time_limit or 15 minutes, and sets tree to the checkout
# and work to a temporary directory. The caller removes that directory.

say() { printf '%s: %s\n' "$(basename "$0" .sh)" "$*" >&2; }
die() { say "FAILED: $*"; exit 1; }

if [ -z "${NARWHAL_TEST_LIMITED:-}" ]; then
  NARWHAL_TEST_LIMITED=1 exec timeout --foreground --kill-after=30 "${time_limit:-15m}" "$0" "$@"
fi

tree=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d)
trap 'exit 130' INT
trap 'exit 143' TERM

# eventually SECONDS MESSAGE COMMAND… repeats a command until it succeeds, or fails with the message.
eventually() {
  local deadline=$((SECONDS + $1)) message=$2
  shift 2
  until "$@"; do
    [ "$SECONDS" -lt "$deadline" ] || die "$message"
    sleep 0.3
  done
}

# copy_binary copies $NARWHAL_BINARY to $work/bin/narwhal, or else builds that file from the checkout.
copy_binary() {
  mkdir "$work/bin"
  if [ -z "${NARWHAL_BINARY:-}" ]; then
    say "building narwhal"
    (cd "$tree" && CGO_ENABLED=0 go build -tags disable_grpc_modules -o "$work/bin/narwhal" ./cmd/narwhal)
  else
    cp "$NARWHAL_BINARY" "$work/bin/narwhal"
  fi
  chmod -R a+rX "$work"
}

# remove_jobs CLUSTER removes the containers and networks that a cluster created on this host's engine.
remove_jobs() {
  [ -n "$1" ] || return 0
  docker ps -aq --filter "label=narwhal.cluster=$1" | xargs -r docker rm -f -v
  docker network ls -q --filter "label=narwhal.cluster=$1" | xargs -r docker network rm
}

host="" # the container that boot_host started

booted() { docker exec "$host" systemctl is-active --quiet multi-user.target 2>/dev/null; }

# boot_host [DOCKER-FLAG…] IMAGE starts a container without a network, and waits until systemd has booted in it.
# systemd and the inner Docker engine need these capabilities and pivot_root.
boot_host() {
  host=$(docker run --detach --network none --cgroupns private \
    --cap-add SYS_ADMIN --cap-add SYS_NICE --cap-add NET_ADMIN \
    --security-opt apparmor=unconfined --security-opt seccomp=unconfined \
    --tmpfs /run:exec --tmpfs /run/lock --volume /var/lib/docker "$@")
  eventually 120 "systemd did not boot" booted
}

# remove_host stops the container before it removes it, so that the inner engine can remove its cgroups.
remove_host() {
  [ -n "$host" ] || return 0
  docker stop --time 30 "$host" >/dev/null 2>&1 || true
  docker rm -f -v "$host" >/dev/null 2>&1 || true
}
