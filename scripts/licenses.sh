#!/usr/bin/env bash
# usage: scripts/licenses.sh
#
# Prints the licences and notices of Go and of every module that narwhal links for $GOOS and $GOARCH. It fails if a
# module has no licence file.
set -euo pipefail
export LC_ALL=C
cd "$(dirname "$0")/.."

die() { printf 'licenses: %s\n' "$*" >&2; exit 1; }

# directories prints "MODULE@VERSION|ROOT|DIRECTORY" for each linked package and its parents up to the module's root.
# A directory can have its own licence, for example for code that came from another project.
directories() {
  # shellcheck disable=SC2016 # the variable is the template's
  go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}}|{{.Dir}}|{{$.Dir}}{{end}}{{end}}' ./cmd/narwhal |
    while IFS='|' read -r module root dir; do
      while [[ -n $dir && $dir == "$root"* ]]; do
        echo "$module|$root|$dir"
        dir=${dir%/*}
      done
    done | sort -u
}

section() {
  printf '\n%s\n%s\n%s\n\n' "$rule" "$1" "$rule"
  cat "$2"
}

rule=$(printf '=%.0s' {1..80})
list=$(directories)
cat <<'TEXT'
narwhal contains the following third-party software, unmodified. To get the
source code of a module, run: go mod download MODULE@VERSION
TEXT
# Debian's Go keeps its licence outside GOROOT. The Go team's modules have the same text.
go_license=$(go env GOROOT)/LICENSE
[ -f "$go_license" ] || go_license=$(go list -m -f '{{.Dir}}' golang.org/x/sys)/LICENSE
section "The Go standard library, $(go env GOVERSION)" "$go_license"

shopt -s nullglob nocaseglob
while IFS='|' read -r module root dir; do
  found=0
  for file in "$dir"/{*licen[cs]e,copying,notice,patents}*; do
    case $file in *.go | *.sh | *.json | *.yml | *.yaml) continue ;; esac
    [ -f "$file" ] || continue
    section "$module: ${file#"$root"/}" "$file"
    found=1
  done
  [ "$found" = 1 ] || [ "$dir" != "$root" ] || die "$module has no licence file in $root; it cannot be distributed"
done <<<"$list"
