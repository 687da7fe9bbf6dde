#!/usr/bin/env bash
# usage: scripts/quick.sh [BASE]
#
# Runs the short tests of each package with a file that differs from the commit BASE, and the layout rules. A file
# belongs to the nearest package above it. By default, BASE is HEAD, or its parent if everything is committed.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ $# -gt 0 ]; then
  base=$1
elif [ -z "$(git status --porcelain)" ] && git rev-parse -q --verify HEAD^ >/dev/null; then
  base=HEAD^
else
  base=HEAD
fi
if ! commit=$(git merge-base HEAD "$base" 2>/dev/null); then
  echo "quick: BASE=$base is not a commit of this history; use one such as origin/main or HEAD~3" >&2
  exit 2
fi

changed_files() {
  git diff -z --name-only --no-renames "$commit"
  git ls-files -z --others --exclude-standard
}

package_of() {
  local dir=./$1
  dir=${dir%%/testdata/*}
  until [ "$dir" = . ] || compgen -G "$dir/*.go" >/dev/null; do dir=${dir%/*}; done
  echo "$dir"
}

packages=$({
  echo .
  changed_files | while IFS= read -rd '' file; do package_of "$file"; done
} | sort -u)

# "make check" runs vet. Here it would analyze every dependency again.
# shellcheck disable=SC2086 # a package's path has no spaces
exec go test -short -vet=off $packages
