#!/usr/bin/env bash
# usage: scripts/provision.sh [--binary PATH] [--no-docker] [--join HOST|auto (--token T | --token-file F)]
#                             [--amqp URL | --amqp-file F] [--name N] [--label k=v]… [--address IP] [--no-mdns]
#        scripts/provision.sh --broker (--amqp amqp://USER:PASSWORD@ADDRESS:PORT/ | --amqp-file F)
#
# Sets up this Debian or Ubuntu host as a narwhal node; run it as root. Without --join the host bootstraps a new
# cluster. With --join it joins HOST's cluster. Running it again changes only what differs. That is also how to upgrade
# a node: its container jobs keep running while the narwhal process is replaced.
#
# The options are stored in /etc/narwhal/provision.env, which each run replaces. Set other flags of the node in
# /etc/narwhal/narwhal.env, which is kept.
#
#   --binary PATH   the static narwhal binary; by default it is built from this checkout, which needs Go
#   --no-docker     run steps as processes of the user narwhal, without isolation
#   --join auto     find the token's cluster on the local subnet by mDNS
#   --no-mdns       do not advertise this node by mDNS
#   --token-file F  read the join token from F, to keep it out of the shell history; every node has the token in
#                   /var/lib/narwhal/join-token
#   --amqp URL      use this RabbitMQ as the commit queue
#   --amqp-file F   read that URL from F, to keep its password out of the process list
#   --address IP    the address that other nodes use to reach this host, if it has several
#   --broker        install the RabbitMQ broker that the URL names, instead of a node
#
# With Docker, the script installs the AppArmor profile for image builds. --no-docker removes it, as does
# `scripts/package/apparmor.sh remove`.
#
# With Docker, narwhal runs as root: access to the engine is root access anyway, and narwhal must delete files that
# containers created as root. Without Docker, steps run as the same user as narwhal. It then runs as the unprivileged
# system user "narwhal", which owns only the node's files.
set -eu

say() { printf 'provision: %s\n' "$*" >&2; }
die() { say "$*"; exit 1; }
here=$(cd "$(dirname "$0")" && pwd)
data=/var/lib/narwhal
config=/etc/narwhal
program=/usr/local/bin/narwhal
unit=/etc/systemd/system/narwhal.service
pid_file=/run/narwhal.pid
log_file=/var/log/narwhal.log
changed=0 # 1 if the node must restart
binary="" docker=1 join="" token="" amqp="" name="" address="" broker=0 mdns=1 labels=()
flags=()  # the node's flags, as NAME=VALUE

systemd_runs() { [ -d /run/systemd/system ]; }

# plain OPTION VALUE rejects characters that systemd and sh would read differently in the environment file.
plain() {
  case $2 in
    '' | *[!A-Za-z0-9._:/@%=+,~?\&*!\[\]-]*) die "$1 is empty or has a character that is not allowed in $config/provision.env" ;;
  esac
}

read_arguments() {
  while [ $# -gt 0 ]; do
    case $1 in
      --no-docker) docker=0 ;;
      --no-mdns) mdns=0 ;;
      --broker) broker=1 ;;
      --binary | --join | --token | --token-file | --amqp | --amqp-file | --name | --label | --address)
        [ $# -ge 2 ] || die "$1 needs a value"
        argument "$1" "$2"
        shift
        ;;
      *) die "unknown argument $1; see the usage at the top of $0" ;;
    esac
    shift
  done
  [ "$(id -u)" = 0 ] || die "run this as root"
  [ "$broker" = 0 ] || [ -n "$amqp" ] || die "--broker needs --amqp amqp://USER:PASSWORD@ADDRESS:PORT/"
  [ -z "$join" ] || [ -n "$token" ] || joined || die "--join needs --token or --token-file; every node has the token in $data/join-token"
  [ -n "$join" ] || [ -z "$token" ] || die "--token needs --join HOST"
}

argument() {
  case $1 in
    --binary) binary=$2 ;;
    --token-file)
      [ -s "$2" ] || die "token file $2 is missing or empty"
      token=$(tr -d '[:space:]' <"$2")
      ;;
    --amqp-file)
      [ -s "$2" ] || die "the file $2 of --amqp-file is missing or empty"
      amqp=$(tr -d '[:space:]' <"$2")
      plain "the URL in $2" "$amqp"
      ;;
    --label)
      plain "$1" "$2"
      case $2 in ?*=*) labels+=("$2") ;; *) die "--label must be k=v, not $2" ;; esac
      ;;
    *)
      plain "$1" "$2"
      printf -v "${1#--}" %s "$2"
      ;;
  esac
}

# joined succeeds if this host is already a node. It then needs no join token.
joined() { [ -n "$(find "$data" -maxdepth 2 -name identity.json -print -quit 2>/dev/null)" ]; }

# put FILE MODE replaces FILE with standard input, and sets changed, if the contents differ.
put() {
  local new
  new=$(mktemp "$1.XXXXXX")
  cat >"$new"
  chmod "$2" "$new"
  if cmp -s "$new" "$1"; then rm -f "$new"; return; fi
  mv "$new" "$1"
  changed=1
}

install_binary() {
  if [ -z "$binary" ]; then
    command -v go >/dev/null || die "Go is not installed; install it, or pass --binary PATH"
    say "building narwhal from $(dirname "$here")"
    (cd "$here/.." && CGO_ENABLED=0 go build -tags disable_grpc_modules -o bin/narwhal ./cmd/narwhal)
    binary=$here/../bin/narwhal
  fi
  [ -f "$binary" ] || die "$binary does not exist"
  install -m 755 "$binary" "$program.new"
  "$program.new" version >/dev/null || { rm -f "$program.new"; die "$binary does not run here; is it built for this architecture?"; }
  # put renames the file into place, because a running binary cannot be overwritten.
  put "$program" 755 <"$program.new"
  rm -f "$program.new"
}

create_user_and_directories() {
  local owner=root
  if [ "$docker" = 0 ]; then
    owner=narwhal
    id narwhal >/dev/null 2>&1 || useradd --system --home-dir "$data" --no-create-home --shell /usr/sbin/nologin narwhal
  fi
  # The directory holds the cluster's keys and the join token.
  install -d -m 700 "$data"
  if [ "$(stat -c %U "$data")" != "$owner" ]; then chown -R "$owner:$owner" "$data"; fi
  install -d -m 755 "$config"
  touch "$log_file"
  chmod 640 "$log_file"
  chown "$owner" "$log_file"
}

# collect_flags sets flags from the options. Secrets go in separate files, which only the node's user can read. The join
# token is kept only until the node has joined.
collect_flags() {
  local label
  if [ "$docker" = 1 ]; then flags=(executor=docker); else flags=(executor=process); fi
  [ -z "$address" ] || flags+=("cluster-listen=$address:9898" "api-advertise=$address:9797")
  [ -z "$name" ] || flags+=("name=$name")
  for label in "${labels[@]}"; do flags+=("label=$label"); done
  if [ -n "$amqp" ]; then
    secret amqp-url "$amqp"
    flags+=("amqp-file=$config/amqp-url")
  fi
  [ -z "$join" ] || flags+=("join=$join")
  if [ -n "$token" ] && ! joined; then
    secret join-token "$token"
    flags+=("token-file=$config/join-token")
  else
    rm -f "$config/join-token"
  fi
}

# flag_variables prints the flags as environment variables. The values of a repeated flag are joined with commas.
flag_variables() {
  local flag variable previous=""
  for flag in "${flags[@]}"; do
    variable=NARWHAL_$(tr a-z- A-Z_ <<<"${flag%%=*}")
    if [ "$variable" = "$previous" ]; then printf ,; else printf '\n%s=' "$variable"; fi
    printf %s "${flag#*=}"
    previous=$variable
  done
  [ "$mdns" = 1 ] || printf '\nNARWHAL_MDNS=false'
}

# Earlier versions of this script stored the flags in narwhal.env, below this line.
# shellcheck disable=SC2016 # literal backquotes
old_header='# Written by scripts/provision.sh, which overwrites this file. `narwhal node --help` lists the flags.'

# is_generated succeeds if narwhal.env equals the file that an earlier version wrote for the same options.
is_generated() {
  local flag args=""
  for flag in "${flags[@]}"; do args+=" --${flag/=/ }"; done
  printf '%s\nNARWHAL_ARGS="%s"\n' "$old_header" "${args# }" | cmp -s - "$config/narwhal.env"
}

# create_operator_file creates narwhal.env if it is missing or has no edits by the operator. The operator may add
# secrets to it, so only root can read it.
create_operator_file() {
  if [ -e "$config/narwhal.env" ] && ! is_generated; then return; fi
  put "$config/narwhal.env" 600 <<'TEXT'
# The flags of this node, as environment variables; "narwhal node --help" lists them. They override provision.env.
# scripts/provision.sh keeps this file. To apply a change, run: systemctl restart narwhal
#NARWHAL_MEMORY=8Gi
#NARWHAL_ARGS="--cpu 4 --keep-failed 30m"
TEXT
}

# load_environment FILE exports the variables of an environment file. Like systemd, it does not expand their values.
load_environment() {
  local line value assignment='^[[:space:]]*([A-Za-z_][A-Za-z0-9_]*)[[:space:]]*=[[:space:]]*(.*[^[:space:]])?'
  while IFS= read -r line || [ -n "$line" ]; do
    [[ ${line#$'\xef\xbb\xbf'} =~ $assignment ]] || continue
    value=${BASH_REMATCH[2]}
    case $value in \"*\" | \'*\') value=${value:1:-1} ;; esac
    export "${BASH_REMATCH[1]}=$value"
  done <"$1"
}

# report_overrides names the options of this run that have no effect, because narwhal.env sets the same flag.
report_overrides() {
  local flag
  for flag in $(printf '%s\n' "${flags[@]%%=*}" | uniq); do
    if grep -qE "^[^#]*(--${flag}[ =]|NARWHAL_$(tr a-z- A-Z_ <<<"$flag") *=)" "$config/narwhal.env"; then
      say "$config/narwhal.env sets --$flag, which overrides this script's value"
    fi
  done
}

# write_configuration writes provision.env. The checksum in it makes the next run restart the node after an edit of
# narwhal.env.
write_configuration() {
  collect_flags
  create_operator_file
  put "$config/provision.env" 644 <<TEXT
# scripts/provision.sh replaces this file on each run. Set your own flags in narwhal.env.
# Checksum of narwhal.env: $(cksum <"$config/narwhal.env")
$(flag_variables)
TEXT
}

secret() {
  put "$config/$1" 600 <<<"$2"
  chown "$(stat -c %U "$data")" "$config/$1"
}

start_with_systemd() {
  put "$unit" 644 <"$here/narwhal.service"
  mkdir -p "$unit.d"
  if [ "$docker" = 1 ]; then
    put "$unit.d/user.conf" 644 <<<'# scripts/provision.sh: the daemon runs as root, like the Docker engine'
  else
    # Steps run as this user, whose home is the data directory. They have no reason to read other homes.
    put "$unit.d/user.conf" 644 <<<$'[Service]\nUser=narwhal\nGroup=narwhal\nCapabilityBoundingSet=\nProtectHome=yes'
  fi
  systemctl daemon-reload
  systemctl enable --quiet narwhal
  if [ "$changed" = 1 ]; then systemctl restart narwhal; else systemctl start narwhal; fi
}

# start_by_hand is for containers and other hosts without systemd. Nothing restarts the process if it exits.
start_by_hand() (
  local words=() nice=() user=()
  if [ "$changed" = 1 ]; then
    # Stop only the daemon. Its jobs keep running, and the next process adopts them.
    start-stop-daemon --stop --quiet --oknodo --retry TERM/30/KILL/5 \
      --pidfile "$pid_file" --name narwhal
  fi
  # The caller's variables configure the client. NARWHAL_TOKEN, for example, would be read as the join token.
  unset "${!NARWHAL_@}"
  load_environment "$config/provision.env"
  load_environment "$config/narwhal.env"
  read -r -a words <<<"${NARWHAL_ARGS:-}"
  # A container may not be allowed to raise a priority.
  [ "$(nice -n -5 nice 2>/dev/null)" != -5 ] || nice=(--nicelevel -5)
  [ "$docker" = 1 ] || user=(--chuid narwhal:narwhal)
  start-stop-daemon --start --quiet --oknodo --background --make-pidfile --pidfile "$pid_file" --name narwhal \
    --chdir "$data" --output "$log_file" ${nice[@]+"${nice[@]}"} ${user[@]+"${user[@]}"} --startas "$program" -- \
    node --data-dir "$data" "${words[@]}"
)

show_log() {
  if systemd_runs; then journalctl -u narwhal -n 20 --no-pager >&2; else tail -n 20 "$log_file" >&2; fi
}

runs() {
  if systemd_runs; then systemctl is-active --quiet narwhal; else start-stop-daemon --status --pidfile "$pid_file" --name narwhal; fi
}

# wait_until_ready waits until the node is part of a cluster that has a leader.
wait_until_ready() {
  local begin=$SECONDS deadline=$((SECONDS + 60))
  until NARWHAL_DATA_DIR=$data "$program" status --json >/dev/null 2>&1; do
    # Just after the start, the process is still named start-stop-daemon.
    if ! runs && ! systemd_runs && [ $((SECONDS - begin)) -ge 3 ]; then show_log; die "narwhal exited; its log is $log_file"; fi
    [ "$SECONDS" -lt "$deadline" ] || { show_log; die "the node is not part of a cluster after 60 s"; }
    sleep 0.2
  done
}

provision_node() {
  if [ "$docker" = 1 ]; then "$here/deps.sh" git git-lfs docker; else "$here/deps.sh" git git-lfs dbus; fi
  # The script prints its errors. Only image builds need the profile.
  if [ "$docker" = 1 ]; then "$here/package/apparmor.sh" install || true; else "$here/package/apparmor.sh" remove; fi
  install_binary
  create_user_and_directories
  write_configuration
  report_overrides
  if systemd_runs; then start_with_systemd; else start_by_hand; fi
  wait_until_ready
  write_configuration # removes the token; this needs no restart
  local host=${address:-$(hostname -I | cut -d' ' -f1)}
  say "the node is running at http://$host:9797/"
  [ -n "$join" ] || say "to add a host, run there: scripts/provision.sh --join $host --token-file F (F is a copy of $data/join-token)"
}

# set_broker_user USER PASSWORD creates or updates a RabbitMQ user. The password is not an argument, because every user
# of the host can read the process list.
set_broker_user() {
  local file status=0
  if dpkg --compare-versions "$(dpkg-query -Wf '${Version}' rabbitmq-server)" lt 4; then
    rabbitmqctl --quiet change_password "$1" <<<"$2" 2>/dev/null || rabbitmqctl --quiet add_user "$1" <<<"$2"
    return
  fi
  # Debian 13's rabbitmqctl 4 hangs if it must read the password from standard input.
  file=$(mktemp)
  printf '{"users": [{"name": "%s", "password": "%s", "tags": ""}]}\n' "$1" "$2" >"$file"
  chown rabbitmq "$file"
  rabbitmqctl --quiet import_definitions "$file" || status=$?
  rm -f "$file"
  return "$status"
}

# provision_broker makes the system's RabbitMQ listen on the URL's address and accept only the URL's user.
provision_broker() {
  local rest=${amqp#amqp://} user password host port
  systemd_runs || die "--broker needs systemd; for tests, use scripts/rabbitmq.sh"
  user=${rest%%:*}
  rest=${rest#*:}
  password=${rest%%@*}
  rest=${rest#*@}
  host=${rest%%:*}
  port=${rest#*:}
  port=${port%%/*}
  [ "amqp://$user:$password@$host:$port/" = "$amqp" ] || die "--broker needs a URL like amqp://USER:PASSWORD@ADDRESS:PORT/"
  "$here/deps.sh" rabbitmq
  put /etc/rabbitmq/rabbitmq.conf 644 <<<"listeners.tcp.1 = $host:$port"
  # Only this host administers the broker, so Erlang's distribution port stays on loopback.
  put /etc/rabbitmq/rabbitmq-env.conf 644 <<'TEXT'
NODENAME=rabbit@localhost
SERVER_ADDITIONAL_ERL_ARGS="-kernel inet_dist_use_interface {127,0,0,1}"
export ERL_EPMD_ADDRESS=127.0.0.1
TEXT
  mkdir -p /etc/systemd/system/epmd.socket.d
  put /etc/systemd/system/epmd.socket.d/loopback.conf 644 <<<$'[Socket]\nListenStream=\nListenStream=127.0.0.1:4369'
  systemctl enable --quiet rabbitmq-server
  if [ "$changed" = 1 ]; then
    systemctl daemon-reload
    systemctl stop rabbitmq-server epmd.service epmd.socket
  fi
  systemctl start rabbitmq-server
  rabbitmqctl --quiet await_startup --timeout 60
  set_broker_user "$user" "$password"
  rabbitmqctl --quiet set_permissions -p / "$user" '.*' '.*' '.*'
  rabbitmqctl --quiet delete_user guest >/dev/null 2>&1 || true
  say "RabbitMQ accepts connections from $user at $host:$port"
}

read_arguments "$@"
if [ "$broker" = 1 ]; then provision_broker; else provision_node; fi
