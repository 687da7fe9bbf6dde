#!/usr/bin/env bash
# usage: scripts/provision_test.sh
#
# Runs provision.sh in three Debian containers that act as hosts on a LAN. The first bootstraps a cluster and the others
# join it. A pushed build must pass, both before and after the first host is killed. The binary is $NARWHAL_BINARY, or is
# built from this checkout. The time limit is 15 minutes.
set -eu

say() { printf 'provision_test: %s\n' "$*" >&2; }
die() { say "FAILED: $*"; exit 1; }

# Limit the whole run, so that a hanging command cannot block the caller.
if [ -z "${NARWHAL_PROVISION_LIMIT:-}" ]; then
  NARWHAL_PROVISION_LIMIT=1 exec timeout --foreground --kill-after=30 900 "$0" "$@"
fi

tree=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d)
network=""
containers=()
declare -A id ip

clean_up() {
  local status=$? host
  if [ "$status" != 0 ]; then
    for host in "${!id[@]}"; do
      say "the log of $host:"
      docker exec "${id[$host]}" tail -n 15 /var/log/narwhal.log >&2 2>/dev/null || say "no log"
    done
  fi
  [ ${#containers[@]} = 0 ] || docker rm -f -v "${containers[@]}" >/dev/null 2>&1 || true
  [ -z "$network" ] || docker network rm "$network" >/dev/null 2>&1 || true
  rm -rf "$work"
  exit "$status"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# on HOST COMMAND… runs a command as root on the host.
on() {
  local host=$1
  shift
  docker exec -i "${id[$host]}" "$@"
}

provision() {
  local host=$1
  shift
  say "$host: provision.sh $*"
  on "$host" /opt/narwhal/scripts/provision.sh --no-docker --binary /opt/narwhal/bin/narwhal --name "$host" \
    --address "${ip[$host]}" "$@"
}

# narwhal HOST ARGUMENT… runs the CLI on the host. It finds the node and its token in the data directory.
narwhal() {
  local host=$1
  shift
  docker exec -i --env NARWHAL_DATA_DIR=/var/lib/narwhal "${id[$host]}" narwhal "$@"
}

# eventually SECONDS MESSAGE COMMAND… repeats a command until it succeeds, or fails with the message.
eventually() {
  local deadline=$((SECONDS + $1)) what=$2
  shift 2
  until "$@"; do
    [ "$SECONDS" -lt "$deadline" ] || die "$what"
    sleep 0.3
  done
}

sees_all() { local out; out=$(narwhal "$1" nodes --json 2>/dev/null) && [[ $out == *host1* && $out == *host2* && $out == *host3* ]]; }
has_leader() { narwhal "$1" status --json >/dev/null 2>&1; }
# Until there are three voters, killing the first host could remove the majority.
voters() { narwhal "$1" nodes --json 2>/dev/null | grep -oE '"role": *"voter"' | wc -l; }
three_voters() { [ "$(voters "$1")" = 3 ]; }
# builds_passed HOST N succeeds if the host reports at least N passed builds.
builds_passed() { [ "$(narwhal "$1" builds --json 2>/dev/null | grep -oiE '"(status|state)": *"passed"' | wc -l)" -ge "$2" ]; }

make_hosts() {
  local host
  network=$(docker network create "narwhal-provision-$$")
  for host in host1 host2 host3; do
    # Use only the default capabilities: the script must work without more.
    id[$host]=$(docker run --detach --init --network "$network" --hostname "$host" --label narwhal.test=provision \
      --volume "$tree/scripts:/opt/narwhal/scripts:ro" --volume "$work/bin:/opt/narwhal/bin:ro" \
      narwhal/debian:local sleep infinity)
    containers+=("${id[$host]}")
    ip[$host]=$(docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "${id[$host]}")
  done
}

# push HOST creates a repository on the host and builds its only commit.
# shellcheck disable=SC2016 # for the host's shell
push() {
  on "$1" bash -euc '
    rm -rf /srv/repo && mkdir -p /srv/repo && cd /srv/repo
    printf "name: hello\nsteps:\n  - name: greet\n    command: echo hello from \$NARWHAL_NODE\n" >narwhal.yml
    date +%N >salt
    git init -q && git add . && git -c user.name=t -c user.email=t@localhost commit -qm first
    NARWHAL_DATA_DIR=/var/lib/narwhal narwhal push' >&2
}

"$tree/scripts/images.sh" debian
mkdir "$work/bin"
if [ -z "${NARWHAL_BINARY:-}" ]; then
  say "building narwhal"
  (cd "$tree" && CGO_ENABLED=0 go build -tags disable_grpc_modules -o "$work/bin/narwhal" ./cmd/narwhal)
else
  cp "$NARWHAL_BINARY" "$work/bin/narwhal"
fi
chmod -R a+rX "$work"
make_hosts
started=$SECONDS

provision host1 || die "provisioning host1 failed"
token=$(on host1 cat /var/lib/narwhal/join-token)
[ "$(on host1 stat -c %a /var/lib/narwhal/join-token)" = 600 ] || die "others can read the join token"

! provision host2 --join "${ip[host1]}" 2>"$work/refused" || die "provision.sh accepted --join without a token"
grep -q -- --token "$work/refused" || die "the error does not mention --token: $(cat "$work/refused")"

for host in host2 host3; do
  on "$host" sh -c 'umask 077 && cat >/root/token' <<<"$token"
  provision "$host" --join "${ip[host1]}" --token-file /root/token --label "disk=ssd" || die "$host was not provisioned"
  ! on "$host" grep -rqF "$token" /etc/narwhal || die "$host keeps the join token after it has joined"
done
for host in host1 host2 host3; do
  eventually 120 "$host does not see three nodes" sees_all "$host"
  pid=$(on "$host" cat /run/narwhal.pid)
  [ "$(on "$host" stat -c %U "/proc/$pid")" = narwhal ] || die "$host runs steps as root"
done
say "three nodes after $((SECONDS - started)) s"

pid=$(on host2 cat /run/narwhal.pid)
provision host2 --join "${ip[host1]}" --token-file /root/token --label "disk=ssd" || die "the second run failed"
[ "$(on host2 cat /run/narwhal.pid)" = "$pid" ] || die "a second run without changes restarted the node"

push host2 || die "narwhal push failed"
eventually 120 "no build has passed" builds_passed host3 1

eventually 120 "the cluster does not have three voters" three_voters host1
say "killing host1"
docker kill "${id[host1]}" >/dev/null
unset 'id[host1]'
eventually 120 "no leader after host1 was killed" has_leader host2
push host3 || die "narwhal push failed after host1 was killed"
eventually 120 "no build has passed after host1 was killed" builds_passed host2 2
say "ok: bootstrapped, joined, provisioned twice, built, and survived the loss of host1 in $((SECONDS - started)) s"
