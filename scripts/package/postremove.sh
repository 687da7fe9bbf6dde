#!/bin/sh
# Runs after a removal, purge or upgrade. It never deletes /var/lib/narwhal, which has the cluster's keys and state.
set -eu

# As is usual on Debian, the service stays enabled until the package is purged, so that a reinstallation starts it.
case $1 in
  purge | 0) rm -f /etc/systemd/system/multi-user.target.wants/narwhal.service ;;
esac
if [ "$1" = purge ]; then
  rm -f /etc/narwhal/narwhal.env
  rmdir /etc/narwhal 2>/dev/null || true
fi
[ ! -d /run/systemd/system ] || systemctl daemon-reload
