#!/usr/bin/env bash
# usage: scripts/provision_test.sh
#
# Runs provision.sh in three Debian containers without systemd, on one LAN. The first bootstraps a cluster and the others
# join it. A pushed build must pass, both before and after the first host is killed. The binary is $NARWHAL_BINARY, or is
# built from this checkout. The time limit is 15 minutes.
set -eu

# shellcheck source=scripts/testlib.sh
. "$(dirname "$0")/testlib.sh"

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
    --address "${ip[$host]}" --no-mdns "$@"
}

# narwhal HOST ARGUMENT… runs the CLI on the host. It finds the node and its token in the data directory.
narwhal() {
  local host=$1
  shift
  docker exec -i --env NARWHAL_DATA_DIR=/var/lib/narwhal "${id[$host]}" narwhal "$@"
}

sees_all() { local out; out=$(narwhal "$1" nodes --json 2>/dev/null) && [[ $out == *host1* && $out == *host2* && $out == *host3* ]]; }
has_label() { narwhal "$1" nodes --json 2>/dev/null | grep -qE "\"$2\": *\"$3\""; }
has_leader() { narwhal "$1" status --json >/dev/null 2>&1; }
# Until there are three voters, killing the first host could remove the majority.
voters() { narwhal "$1" nodes --json 2>/dev/null | grep -oE '"role": *"voter"' | wc -l; }
three_voters() { [ "$(voters "$1")" = 3 ]; }
# builds_passed HOST N succeeds if the host reports at least N passed builds.
builds_passed() { [ "$(narwhal "$1" builds --json 2>/dev/null | grep -oiE '"(status|state)": *"passed"' | wc -l)" -ge "$2" ]; }

make_hosts() {
  local host
  network=$(docker network create --internal "narwhal-provision-$$")
  for host in host1 host2 host3; do
    # Use only the default capabilities: the script must work without more.
    id[$host]=$(docker run --detach --init --network "$network" --hostname "$host" --label narwhal.test=provision \
      --volume "$tree/scripts:/opt/narwhal/scripts:ro" --volume "$work/bin:/opt/narwhal/bin:ro" \
      narwhal/vagrant:local sleep infinity)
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

"$tree/scripts/images.sh" vagrant
copy_binary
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

# host2 gets a narwhal.env with CRLF and no final newline. host3 gets the one that earlier versions generated.
on host2 sh -c 'cat >>/etc/narwhal/narwhal.env' < <(printf 'NARWHAL_LABEL=disk=nvme\r\nNARWHAL_ARGS=--cpu 3')
edited=$(on host2 cat /etc/narwhal/narwhal.env)
provision host2 --join "${ip[host1]}" --label "disk=ssd" 2>"$work/out" || die "the run after an edit failed: $(cat "$work/out")"
[ "$(on host2 cat /etc/narwhal/narwhal.env)" = "$edited" ] || die "the operator's narwhal.env was changed"
grep -q 'sets --label' "$work/out" || die "the overridden --label was not reported"
eventually 60 "the label in narwhal.env has no effect" has_label host2 disk nvme
on host2 grep -qa -- --cpu "/proc/$(on host2 cat /run/narwhal.pid)/cmdline" || die "NARWHAL_ARGS has no effect"

on host3 sh -c 'cat >/etc/narwhal/narwhal.env' <<TEXT
# Written by scripts/provision.sh, which overwrites this file. \`narwhal node --help\` lists the flags.
NARWHAL_ARGS="--executor process --cluster-listen ${ip[host3]}:9898 --api-advertise ${ip[host3]}:9797 --name host3 \
--label disk=ssd --join ${ip[host1]}"
TEXT
provision host3 --join "${ip[host1]}" --label "disk=ssd" || die "the upgrade of host3 failed"
provision host3 --join "${ip[host1]}" --label "disk=hdd" --label rack=7 || die "changing the labels of host3 failed"
eventually 60 "the generated narwhal.env still overrides the options" has_label host3 disk hdd
eventually 60 "the second label has no effect" has_label host3 rack 7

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
