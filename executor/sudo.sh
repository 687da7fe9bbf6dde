#!/bin/sh
# sudo for a workflow's job that runs as root in an image without sudo. It keeps the environment, like sudo -E.
user=root
while getopts 'EHSiknsvu:-:' option; do
  case $option:${OPTARG:-} in
    u:* | -:user=*) user=${OPTARG#user=} ;;
    [EHSikns]:* | -:preserve-env | -:preserve-env=* | -:set-home | -:stdin | -:login | -:non-interactive | -:shell) ;;
    v:* | -:validate) exit 0 ;;
    *)
      echo "sudo: this image has no sudo, and narwhal's replacement lacks that option; install sudo in the image" >&2
      exit 1
      ;;
  esac
done
shift $((OPTIND - 1))
[ $# -gt 0 ] || set -- sh
case $user in
  root | '#0') exec env "$@" ;;
  *) exec su -s /bin/sh -c 'exec env "$@"' -- "$user" sh "$@" ;;
esac
