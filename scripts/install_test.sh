#!/usr/bin/env bash
# usage: scripts/install_test.sh deb DIR | compose DIR | go
#
# Installs narwhal outside the checkout and runs a Docker job. DIR is the output of `make dist`.
#
#   deb       the package, on a bare Debian that boots systemd in a container and has its own Docker engine
#   compose   three nodes from the container image, which use this host's engine
#   go        `git clone` of this checkout's last commit, and `go install` with the go command's defaults
set -eu

# shellcheck source=scripts/testlib.sh
. "$(dirname "$0")/testlib.sh"

node="" cluster="" images=()

clean_up() {
  local status=$?
  set +e
  [ "$status" = 0 ] || "${mode}_log" >&2
  {
    remove_host
    [ -z "$node" ] || { kill "$node"; wait "$node"; }
    [ "$mode" != compose ] || compose down
    remove_jobs "$cluster"
    [ ${#images[@]} = 0 ] || docker rmi "${images[@]}"
  } >/dev/null 2>&1
  rm -rf "$work"
  exit "$status"
}

# commit DIR creates a repository whose narwhal.yml is standard input.
commit() {
  git init -q -b main "$1"
  cat >"$1/narwhal.yml"
  git -C "$1" add .
  git -C "$1" -c user.name=t -c user.email=t@localhost commit -qm first
}

# The step fails on the node's host, which has no /narwhal/src.
commit_docker_job() {
  commit "$1" <<'TEXT'
image: narwhal/busybox:test
steps:
  - command: test -e /narwhal/src/narwhal.yml
TEXT
}

on() { docker exec -i "$host" "$@"; }
main_pid() { on systemctl show --property MainPID --value narwhal; }
node_responds() { on narwhal status >/dev/null 2>&1; }
apt_get() { on env DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends -o Dpkg::Use-Pty=0 "$@" </dev/null; }
deb_log() { cat "$work/apt.log"; on journalctl --no-pager -n 40; }

test_deb() {
  local file pid first profile=/etc/apparmor.d/narwhal-builder
  "$tree/scripts/images.sh" bookworm
  cp "$dist"/narwhal_*_linux_"$(dpkg --print-architecture)".deb "$work/narwhal.deb"
  commit_docker_job "$work/app"
  chmod -R a+rX "$work"
  boot_host --label narwhal.test=install --volume "$work:/mnt:ro" narwhal/host:bookworm

  # apt's cache in the image lacks the recommendations of docker.io, so name the packages that narwhal recommends.
  apt_get install /mnt/narwhal.deb docker.io nftables apparmor >"$work/apt.log" 2>&1 || die "the installation failed"
  eventually 60 "the installation left no running node" node_responds
  on systemctl is-enabled --quiet narwhal || die "the node would not start at boot"
  for file in man/man1/narwhal-repo-add.1.gz bash-completion/completions/narwhal doc/narwhal/copyright \
    narwhal/{engine.Dockerfile,runner.Dockerfile,tools.txt}; do
    on test -s "/usr/share/$file" || die "the package lacks /usr/share/$file"
  done
  on grep -q '^github.com/hashicorp/raft@' /usr/share/doc/narwhal/THIRD_PARTY_LICENSES || die "a licence is missing"
  on apparmor_parser --skip-kernel-load --skip-cache --quiet "$profile" || die "AppArmor rejects the builder's profile"
  docker save narwhal/busybox:test | on docker load >/dev/null
  on cp -r /mnt/app /srv/app
  on timeout 180 narwhal push -C /srv/app >&2 || die "the build did not pass"

  pid=$(main_pid) first=$(on narwhal status --template '{{.cluster_id}}')
  on sh -c 'echo NARWHAL_LABEL=disk=nvme >>/etc/narwhal/narwhal.env'
  on sh -c "echo outdated >$profile"
  apt_get install --reinstall /mnt/narwhal.deb >"$work/apt.log" 2>&1 || die "the upgrade failed"
  [ "$(main_pid)" != "$pid" ] || die "the upgrade did not restart the node"
  node_responds || die "the upgrade did not wait for the node"
  on grep -q nvme /etc/narwhal/narwhal.env || die "the upgrade overwrote narwhal.env"
  on cmp -s "$profile" /usr/share/narwhal/narwhal-builder.apparmor || die "the upgrade did not replace the AppArmor profile"

  apt_get remove narwhal >"$work/apt.log" 2>&1 || die "the removal failed"
  [ "$(main_pid)" = 0 ] || die "the node still runs after the removal"
  on test ! -e "$profile" || die "the removal left the AppArmor profile"
  apt_get install /mnt/narwhal.deb >"$work/apt.log" 2>&1 || die "the second installation failed"
  [ "$(on narwhal status --template '{{.cluster_id}}')" = "$first" ] || die "the second installation lost the cluster"
  apt_get purge narwhal >"$work/apt.log" 2>&1 || die "the purge failed"
  on test ! -e /etc/narwhal -a -s /var/lib/narwhal/join-token || die "a purge must delete the flags and keep the data"
}

# Port 0 selects a free port.
compose() {
  NARWHAL_ROOT=$work/nodes NARWHAL_PORT1=0 NARWHAL_PORT2=0 NARWHAL_PORT3=0 \
    docker-compose --project-name "narwhal-test-$$" --file "$dist/compose.yaml" "$@"
}
compose_log() { compose logs --tail 20; }
has_three_voters() { [ "$(compose exec -T node3 narwhal nodes --json | grep -oE '"role": *"voter"' | wc -l)" = 3 ]; }

test_compose() {
  local image address
  "$tree/scripts/deps.sh" docker-compose
  image=$(docker load --quiet --input "$dist"/narwhal_*.image.tar.gz)
  images+=("${image##* }")
  compose up --detach >&2 || die "the nodes did not start"
  cluster=$(compose exec -T node1 narwhal status --template '{{.cluster_id}}')
  eventually 120 "the cluster does not have three voters" has_three_voters

  # Use the client from the archive, and a follower's published port.
  tar -C "$work" --strip-components 1 -xzf "$dist"/narwhal_*_linux_"$(dpkg --print-architecture)".tar.gz
  address=$(compose port node2 9797)
  commit_docker_job "$work/app"
  timeout 180 "$work/narwhal" push -C "$work/app" --addr "http://$address" --token-file "$work/nodes/node2/api-token" >&2 ||
    die "the build did not pass"
}

narwhal() { NARWHAL_DATA_DIR=$work/data timeout 180 "$work/bin/narwhal" "$@"; }
go_log() { tail -n 30 "$work/node.log"; narwhal logs 1.1; }
go_node_responds() {
  NARWHAL_ADDR=$(grep -so 'http://127.0.0.1:[0-9]*' "$work/data/node.json") && narwhal status >/dev/null 2>&1
}
job_has_started() { narwhal logs 1.1 2>/dev/null | grep -q '^started'; }

# commit_go_job creates a job that starts the narwhal binary in every way: as the supervisor, in a step container, as the
# helper that changes the owner of a non-root job's files, and for `narwhal shell`. The images have no C library.
commit_go_job() {
  images+=("narwhal/nobody:test-$$")
  printf 'FROM narwhal/busybox:test\nUSER nobody\n' | docker build --quiet --tag "${images[0]}" - >/dev/null
  commit "$1" <<TEXT
image: ${images[0]}
steps:
  - command: echo started; until test -e continue; do sleep 0.1; done
  - image: narwhal/busybox:test
    command: mkdir out
  - command: touch out/file
TEXT
}

test_go() {
  local version
  "$tree/scripts/deps.sh" cc
  git clone -q "file://$tree" "$work/src"
  say "go install; this takes minutes with an empty build cache"
  (cd "$work/src" && env -u CGO_ENABLED GOFLAGS=-buildvcs=auto GOBIN="$work/bin" go install ./cmd/narwhal)
  version=$(git -C "$work/src" describe --tags --exact-match 2>/dev/null || git -C "$work/src" rev-parse --short=12 HEAD)
  rm -rf "$work/src"
  ldd "$work/bin/narwhal" >/dev/null || die "the binary is static, so this test does not cover dynamic linking"
  narwhal version | grep -qF "narwhal $version " || die "want version $version, got: $(narwhal version)"

  "$work/bin/narwhal" node --data-dir "$work/data" --listen 127.0.0.1:0 --cluster-listen 127.0.0.1:0 \
    --job-firewall=false --mdns=false --pull never >"$work/node.log" 2>&1 &
  node=$!
  export NARWHAL_ADDR
  eventually 60 "the node did not start" go_node_responds
  cluster=$(narwhal status --template '{{.cluster_id}}')
  commit_go_job "$work/app"
  narwhal push --detach -C "$work/app" >&2
  eventually 120 "the job did not start" job_has_started
  narwhal shell 1.1 -- touch continue </dev/null || die "narwhal shell failed"
  narwhal logs --follow 1 >&2 || die "the build did not pass"
  [ "$(narwhal build 1 --template '{{.status}}')" = passed ] || die "the build did not pass"
}

mode=${1:-}
case $mode:$# in
  deb:2 | compose:2) dist=$(cd "$2" && pwd) ;;
  go:1) ;;
  *) rmdir "$work"; die "usage: scripts/install_test.sh deb DIR | compose DIR | go" ;;
esac
trap clean_up EXIT
[ "$mode" = go ] || (cd "$dist" && sha256sum --check --quiet SHA256SUMS) || die "the checksums in $dist are wrong"
"$tree/scripts/images.sh" busybox
"test_$mode"
say "ok: $mode ran a Docker job in $SECONDS s"
