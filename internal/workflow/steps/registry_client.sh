#!/bin/sh
# Stands for a client of registries, such as docker. In a login with the job's token, it passes the personal token of
# that registry instead. The link "tokens" beside it leads to a file whose first line is the job's token. Each other line
# has a host and its personal token.

# The real client is in a later directory of PATH. The added entry keeps this script from being the last one.
later=$PATH:/dev/null
if ! program=$(PATH=${later##*"${0%/*}":} command -v "${0##*/}"); then
	echo "${0##*/}: not found" >&2
	exit 127
fi

# A container cannot use this script, so a mount such as "$(which docker):/usr/bin/docker" gets the real client.
case $* in
*"${0%/*}"/*)
	for word; do
		shift
		for wrapper in "${0%/*}"/*; do
			case $word in
			*"$wrapper"[:,]*)
				client=$(PATH=${later##*"${0%/*}":} command -v "${wrapper##*/}") &&
					word=${word%%"$wrapper"*}$client${word#*"$wrapper"}
				;;
			esac
		done
		set -- "$@" "$word"
	done
	;;
esac

# host prints the registry of a login, or nothing for another command. A word after an unknown flag may be that flag's
# value, so it counts only if there is no other.
host() {
	is_login= address= after_flag= previous=
	for word; do
		case $previous:$word in
		-u:* | --user:* | --username:* | -p:* | --pass:* | --password:*) word= ;;
		*)
			case $is_login:$word in
			*:-*) ;;
			:login) is_login=true ;;
			true:*)
				case $previous in
				-*=* | -[pu]?* | --*-stdin | --insecure | --plain-http | --tls-verify | -[dv] | --debug | --verbose) address=$word ;;
				-*) after_flag=$word ;;
				*) address=$word ;;
				esac
				;;
			esac
			;;
		esac
		previous=$word
	done

	address=${address:-$after_flag}
	address=${address#*://}
	printf %s "${address%%[:/]*}" | tr A-Z a-z
}

case " $* " in
*" login "*) [ -r "${0%/*}/tokens" ] || exec "$program" "$@" ;;
*) exec "$program" "$@" ;;
esac

registry=$(host "$@")
{
	read -r job_token
	while read -r entry personal_token && [ "$entry" != "$registry" ]; do :; done
} <"${0%/*}/tokens"
[ -n "$personal_token" ] || exec "$program" "$@"

# password prints the password to use in place of its argument.
password() {
	if [ "$1" = "$job_token" ]; then
		echo "narwhal: the login to $registry uses the stored personal token instead of GITHUB_TOKEN" >&2
		set -- "$personal_token"
	fi
	printf %s "$1"
}

reads_input= last_word=
for word; do
	shift
	case "$last_word $word" in
	"-p "* | "--pass "* | "--password "*) word=$(password "$word") ;;
	*" --password="* | *" --pass="* | *" -p="*) word=${word%%=*}=$(password "${word#*=}") ;;
	*" -p$job_token") word=-p$(password "$job_token") ;;
	*" --password-stdin" | *" --pass-stdin") reads_input=true ;;
	esac
	set -- "$@" "$word"
	last_word=$word
done

[ -n "$reads_input" ] || exec "$program" "$@"
password "$(cat)" | "$program" "$@"
