#!/usr/bin/env bash
# usage: NARWHAL_BINARY=bin/narwhal scripts/release_test.sh TARGET…
#
# Pushes a scratch tag of the last commit to a copy of this repository, and lets three local nodes build its release with
# narwhal.yml. It then builds the same targets on this host, and compares the files. The targets are those of dist.sh.
set -eu

time_limit=2h
# shellcheck source=scripts/testlib.sh
. "$(dirname "$0")/testlib.sh"

tag=v0.0.0-scratch
net=127.0.75 # node N listens on $net.N
base=$net.1:5000/library/debian:local
servers=() cluster="" registry=""

clean_up() {
  local status=$?
  set +e
  [ "$status" = 0 ] || tail -n 20 "$work"/*.log >&2
  {
    kill "${servers[@]}"
    wait
    remove_jobs "$cluster"
    docker rmi "$base" "narwhal:$tag"
  } >/dev/null 2>&1
  rm -rf --one-file-system "$work"
  exit "$status"
}

narwhal() { NARWHAL_ADDR=http://$net.1:9797 NARWHAL_DATA_DIR=$work/node1 "$work/bin/narwhal" "$@"; }
has_three_nodes() { [ "$(narwhal nodes --template '{{len .}}' 2>/dev/null)" = 3 ]; }
has_build() { narwhal build "$1" >/dev/null 2>&1; }

# serve_registry ADDRESS starts a server. All of them have the same images.
serve_registry() {
  local name=$work/registry-$1
  printf '{version: 0.1, storage: {filesystem: {rootdirectory: %s}}, http: {addr: "%s"}}\n' "$work/registry" "$1" >"$name.yml"
  docker-registry serve "$name.yml" >"$name.log" 2>&1 &
  servers+=($!)
  eventually 30 "the registry did not start" grep -qs 'listening on' "$name.log"
}

# start_registry serves the base of the container image. Docker pushes without TLS only to loopback, and the job's private
# engine reaches the host only at its address on the default bridge.
start_registry() {
  local subnet
  subnet=$(docker network inspect --format '{{(index .IPAM.Config 0).Subnet}}' bridge)
  registry=${subnet%.*}.1:5075
  serve_registry "$net.1:5000"
  serve_registry "$registry"

  docker tag narwhal/debian:local "$base"
  docker push --quiet "$base" >/dev/null
}

start_cluster() {
  local n
  (umask 077; narwhal keys bootstrap-token >"$work/token")
  for n in 1 2 3; do
    "$work/bin/narwhal" node --name "node$n" --data-dir "$work/node$n" --listen "$net.$n:9797" \
      --cluster-listen "$net.$n:9898" --join "$net.1,$net.2,$net.3" --token-file "$work/token" --mdns=false \
      --heartbeat 2s --job-firewall=false --pull never --allow engine --engine-image narwhal/engine:test \
      --registry-mirror "docker.io=$registry" --insecure-registry "$registry" >"$work/node$n.log" 2>&1 &
    servers+=($!)
  done
  eventually 120 "the cluster did not start" has_three_nodes
  cluster=$(narwhal status --template '{{.cluster_id}}')
}

# build_on_cluster saves the release files of the tag's build in $work/first/dist.
build_on_cluster() {
  local job
  git clone -q --no-tags "file://$tree" "$work/src"
  narwhal config set allow-protocol file
  narwhal repo add "file://$work/src" --name acme/narwhal --poll 5s --set capabilities=engine --var "DIST_TARGETS=$*" \
    --var DIST_IMAGE_BASE=library/debian:local --var DIST_IMAGE_PACKAGES= </dev/null

  eventually 60 "the first poll built nothing" has_build 1
  narwhal cancel 1
  git -C "$work/src" tag "$tag"
  eventually 60 "the tag was not built" has_build 2
  narwhal logs --follow 2 >&2
  narwhal build 2 --wait >&2 || die "the build of the tag did not pass"

  job=$(narwhal build 2 --template '{{range .jobs}}{{if eq .name "release"}}{{.id}}{{end}}{{end}}')
  narwhal artifacts get "$job" -o "$work/first"
  (cd "$work/first/dist" && sha256sum --check SHA256SUMS >&2) || die "the checksums of the release are wrong"
}

# The image has the time of its build, so only its binary is compared.
compare_with_host() {
  local file sum
  make -C "$work/src" dist VERSION="$tag" DIST_TARGETS="$*" DIST_DIR="$work/second" DIST_IMAGE_BASE=narwhal/debian:local \
    DIST_IMAGE_PACKAGES= >&2
  for file in "$work"/second/narwhal_*; do
    [[ $file == *.image.tar.gz ]] || cmp "$file" "$work/first/dist/${file##*/}" || die "two builds gave different files"
  done

  [[ " $* " == *" image "* ]] || return 0
  sum=$(binary_in_image)
  docker rmi "narwhal:$tag" >/dev/null
  docker load --quiet --input "$work"/first/dist/*.image.tar.gz >&2
  [ "$(binary_in_image)" = "$sum" ] || die "the two images have different binaries"
}

binary_in_image() { docker run --rm --network none --entrypoint sha256sum "narwhal:$tag" /usr/local/bin/narwhal; }

trap clean_up EXIT
[ $# -gt 0 ] || die "usage: scripts/release_test.sh TARGET…"
copy_binary
start_registry
start_cluster
build_on_cluster "$@"
compare_with_host "$@"
say "passed: the cluster built $tag, and this host built the same files"
