#!/bin/sh
# narwhal puts this script before useradd, adduser, groupadd and addgroup. The user runner and the groups runner and docker
# can be aliases, with the password "*alias". The script deletes an alias that the command is about to create.
program=@PROGRAM@

# delete_alias deletes the name $2 from the file $1, and fails if it is no alias.
delete_alias() { grep -q "^$2:[*]alias:" "$1" && sed -i "/^$2:[*]alias:/d" "$1"; }

case $#:${1-}:${2-} in
  2:[!-]*:[!-]*) exec "$program" "$@" ;; # "adduser USER GROUP" needs both names
esac

previous=
replaces_user=
for word; do
  case $previous:$word in
    -[gG]:* | --gid:* | --groups:* | --ingroup:*) ;;
    *:runner | *:docker)
      delete_alias /etc/group "$word" # a new user gets a group too
      case ${program##*/} in
        *user*) delete_alias /etc/passwd "$word" && replaces_user=true ;;
      esac
      ;;
  esac
  previous=$word
done
[ -n "$replaces_user" ] || exec "$program" "$@"

# The home directory exists already. It belongs to root, and has links to the entries of root's own.
for entry in /home/runner/* /home/runner/.[!.]*; do
  [ ! -L "$entry" ] || rm "$entry"
done
"$program" "$@" && chown "runner:$(id -g runner)" /home/runner
