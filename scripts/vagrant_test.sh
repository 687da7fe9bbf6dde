#!/usr/bin/env bash
# usage: scripts/vagrant_test.sh
#
# Runs "vagrant up" with the Docker provider, from a local image. A commit that is published to RabbitMQ must be built,
# both before and after "vagrant halt" of the leader. The test works on a copy of the Vagrantfile, so it does not touch
# the checkout's own machines. The binary is $NARWHAL_BINARY, or is built from this checkout.
set -eu

# shellcheck source=scripts/testlib.sh
. "$(dirname "$0")/testlib.sh"

project=$work/narwhal-test
net=10.211.$(($$ % 256))
export VAGRANT_CWD=$project VAGRANT_HOME=$work/home VAGRANT_CHECKPOINT_DISABLE=1 VAGRANT_DEFAULT_PROVIDER=docker
export NARWHAL_VAGRANT_NET=$net

container() { cat "$project/.vagrant/machines/$1/docker/id"; }

clean_up() {
  local status=$? machine
  for machine in queue node1 node2 node3; do
    container "$machine" >/dev/null 2>&1 || continue
    [ "$status" = 0 ] || { say "the log of $machine:"; on "$machine" journalctl --no-pager -n 15 >&2 || true; }
    # "vagrant destroy" would also remove the unused networks of other Vagrant projects.
    docker rm -f -v "$(container "$machine")" >/dev/null 2>&1 || true
  done
  docker network rm "vagrant_network_$net.0/24" >/dev/null 2>&1 || true
  rm -rf "$work"
  exit "$status"
}
trap clean_up EXIT

# on MACHINE COMMAND… runs a command as root. It is much faster than "vagrant ssh".
on() {
  local machine=$1
  shift
  docker exec -i "$(container "$machine")" "$@"
}

three_voters() { [ "$(on "$1" narwhal nodes --json 2>/dev/null | jq '[.. | select(.role? == "voter")] | length')" = 3 ]; }
leader() { on "$1" narwhal nodes --json | jq -r '.. | select(.leader? == true) | .name'; }
passed() { [ "$(on "$1" narwhal build "$2" --template '{{.status}}' 2>/dev/null)" = passed ]; }

# publish adds a commit to the repository on the broker's host, and reports it only to RabbitMQ. The job has the
# default resources.
publish() {
  local sha
  sha=$(on queue sh -ec 'cd /srv/git/app && echo "steps: [{command: \"true\"}]" >narwhal.yml && git add . &&
    git -c user.name=t -c user.email=t@localhost commit -q --allow-empty -m next && git rev-parse HEAD')
  jq -nc --arg sha "$sha" --arg url "git://$net.10/app" \
    '{v: 1, commit: {repo: "acme/app", clone_url: $url, sha: $sha, ref: "refs/heads/main", event: "push"}}' |
    on queue amqp-publish --url "amqp://narwhal:$(cat "$project/.vagrant/narwhal/amqp-password")@$net.10" \
      --exchange narwhal.ingest --routing-key commit --persistent
}

# check_box loads the Vagrantfile as a hypervisor's provider would.
check_box() {
  local box
  box=$(NARWHAL_BOX=acme/debian NARWHAL_BOX_URL=file:///srv/debian.box ruby -e 'require "vagrant"
    vm = Vagrant::Environment.new.vagrantfile.config.vm
    puts [vm.box, vm.box_url].join(" ")')
  [ "$box" = "acme/debian file:///srv/debian.box" ] || die "the box and its URL were not overridden: $box"
}

"$tree/scripts/deps.sh" git jq vagrant
"$tree/scripts/images.sh" vagrant
copy_binary
export NARWHAL_BINARY=$work/bin/narwhal
mkdir "$project"
cp -r "$tree/Vagrantfile" "$tree/scripts" "$project/"
check_box

vagrant up >&2 </dev/null || die "vagrant up failed"
vagrant ssh node1 -c 'sudo narwhal config set allow-protocol git' >&2 </dev/null || die "vagrant ssh failed"
eventually 120 "the cluster does not have three voters" three_voters node1
on queue git init -q -b main /srv/git/app
on queue systemd-run --quiet git daemon --export-all --base-path=/srv/git --listen="$net.10"

publish
eventually 120 "the first commit was not built" passed node1 1

halted=$(leader node1)
case $halted in node1) other=node2 ;; node2 | node3) other=node1 ;; *) die "the leader is '$halted'" ;; esac
vagrant halt "$halted" >&2 </dev/null || die "vagrant halt failed"
[ "$(docker inspect --format '{{.State.Running}}' "$(container "$halted")")" = false ] || die "$halted is still running"
publish
eventually 120 "the second commit was not built without $halted" passed "$other" 2

vagrant up "$halted" >&2 </dev/null || die "$halted did not start again"
eventually 120 "$halted did not rejoin" passed "$halted" 2
say "ok: four machines built two commits from RabbitMQ, and survived the halt of the leader $halted, in $SECONDS s"
