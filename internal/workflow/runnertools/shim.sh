#!/bin/sh
# Stands for a command of GitHub's runners that the image lacks. It reads no input and writes no output, so that the
# caller sees only the command's own.

# is_pip_probe succeeds if pip calls the command only to put its version into a request's User-Agent header.
is_pip_probe() {
	case "${0##*/} $*" in
	"rustc --version" | "lsb_release -a") ;;
	*) return 1 ;;
	esac

	caller=$(tr '\0' ' ' </proc/$PPID/cmdline)
	case ${caller%% *} in
	*python* | *pypy*) ;;
	*) return 1 ;;
	esac
	case $caller in
	*[!a-z]pip[!a-z/]* | *" -mpip "*) ;;
	*) return 1 ;;
	esac
}

# locate prints the path of the command, and has it installed if necessary. It runs in a subshell, so that its variables
# do not change those of the caller.
locate() {
	set -f
	IFS=:
	# An earlier directory may have a wrapper that has called this shim.
	later=:$PATH:
	case $later in
	*":${0%/*}:"*) later=${later##*":${0%/*}:"} ;;
	*) later= ;;
	esac
	later=$later@SYSTEM_PATH@
	for dir in $later; do
		if [ -n "$dir" ] && [ -f "$dir/${0##*/}" ] && [ -x "$dir/${0##*/}" ]; then
			printf '%s' "$dir/${0##*/}"
			return
		fi
	done

	unset IFS
	! is_pip_probe "$@" || return

	# The script of a package holds dpkg's lock.
	[ -z "${DPKG_MAINTSCRIPT_PACKAGE:-}" ] && @REQUEST@ "${0##*/}"
}

set -- "$(locate "$@" </dev/null)" "$@"
[ -n "$1" ] || exit 127
exec "$@"
