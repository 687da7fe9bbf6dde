#!/bin/sh
# narwhal puts this script before apt, apt-cache and apt-get. GitHub's machine has the package lists, and images delete
# them. The script downloads them once, before the first command that needs them.
program=/usr/bin/${0##*/}
updated=/var/lib/apt/lists/narwhal-updated # a step that deletes the lists deletes it too
export DEBIAN_FRONTEND="${DEBIAN_FRONTEND:-noninteractive}"
[ ! -e $updated ] || exec "$program" "$@"

update_once() {
  sudo=
  [ -w /var/lib/apt ] || sudo="sudo -n"
  # The lock makes concurrent commands wait. After a failure, the command itself says what it lacks.
  $sudo flock /var/lib/apt sh -c '
    [ ! -e "$0" ] || exit 0
    echo "narwhal: running apt-get update before the first use of the package lists"
    /usr/bin/apt-get -qq update && : >"$0"' $updated </dev/null >&2
}

for word; do
  case $word in
    update)
      "$program" "$@" || exit
      # An update of selected sources leaves out the other lists.
      case $* in *Dir::*) ;; *) : >$updated ;; esac
      exit 0
      ;;
    install | reinstall | satisfy | build-dep | source | download | upgrade | dist-upgrade | full-upgrade | \
      search | show | showpkg | policy | madison | depends | rdepends)
      update_once
      break
      ;;
    remove | purge | autoremove | clean | list) break ;;
  esac
done
exec "$program" "$@"
