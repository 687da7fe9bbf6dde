#!/bin/sh
# Stands for docker in a job without an engine. It runs the real command, if there is one. If a command that needs an
# engine fails, it prints the reason from the file "reason" beside it, and creates the file "denied".
own=${0%/*} name=${0##*/} real=
set -f
IFS=:
for dir in $PATH; do
	if [ -z "$real" ] && [ "$dir" != "$own" ] && [ -f "$dir/$name" ] && [ -x "$dir/$name" ]; then
		real=$dir/$name
	fi
done
unset IFS

if [ -n "$real" ]; then
	if [ -n "${DOCKER_HOST:-}${DOCKER_CONTEXT:-}${BUILDKIT_HOST:-}" ]; then
		exec "$real" "$@"
	fi
	case "$*" in
	-* | login* | logout* | manifest* | context* | "buildx imagetools"*) exec "$real" "$@" ;;
	esac
	"$real" "$@" && exit
	status=$?
	"$real" version >/dev/null 2>&1 && exit "$status" # the job has started an engine
fi
read -r reason <"$own/reason"
printf 'narwhal: %s\n' "$reason" >&2
true >"$own/denied"
exit 126
