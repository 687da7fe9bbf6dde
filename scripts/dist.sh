#!/usr/bin/env bash
# usage: scripts/dist.sh TARGET…
#
# Builds the release files. Run it on Linux through `make dist`, which sets these variables:
#
#   VERSION              the output of `git describe`
#   NFPM                 the path of nfpm
#   DIST_DIR             the output directory; the release files of an earlier run are deleted from it
#   DIST_IMAGE           the name and tag of the container image
#   DIST_IMAGE_BASE      its base image
#   DIST_IMAGE_PACKAGES  the Debian packages to add to the base image; may be empty
#
#   linux/ARCH           a .tar.gz, a .deb and a .rpm
#   darwin/ARCH          a .tar.gz with the client
#   windows/ARCH         a .zip with the client
#   image                the image for this host's architecture, as a file for `docker load`, and compose.yaml
#
# Each binary gets a .modules.txt with its Go version, its build settings and the modules that it links.
set -euo pipefail
umask 022

say() { printf 'dist: %s\n' "$*" >&2; }
die() { say "$*"; exit 1; }
need() { command -v "$1" >/dev/null || die "the target $2 needs $1; install it, or omit the target from DIST_TARGETS"; }

check_arguments() {
  local target
  [ -n "${VERSION:-}" ] || die "VERSION is not set; run: make dist"
  [[ $VERSION =~ ^[A-Za-z0-9][A-Za-z0-9._-]*$ ]] || die "the version $VERSION may have only letters, digits and . _ -"
  [ "$(go env GOHOSTOS)" = linux ] || die "run this on Linux"
  [ $# -gt 0 ] || die "DIST_TARGETS is empty"
  for target in "$@"; do
    case $target in
      linux/amd64 | linux/arm64 | darwin/amd64 | darwin/arm64) ;;
      windows/amd64 | windows/arm64) need zip "$target" ;;
      image) need docker "$target" ;;
      *) die "unknown target $target; want image, or linux, darwin or windows followed by /amd64 or /arm64" ;;
    esac
  done
}

# package_version prints $VERSION in a form that dpkg and rpm sort correctly:
#
#   v1.2.0-rc.1          1.2.0~rc.1
#   v1.2.0-3-gabcdef0    1.2.0+3.gabcdef0
#   abcdef0              0.0.0+COMMIT_TIME.abcdef0
package_version() {
  local version=$VERSION
  [[ $version =~ ^v?[0-9]+\. ]] || version=0.0.0+$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M%S).$version
  sed -E 's/^v//; s/-([0-9]+-g[0-9a-f]+|dirty)/+\1/; s/^([0-9.]+)-/\1~/; s/-/./g' <<<"$version"
}

# stage OS ARCH builds the binary and adds the licences, the AppArmor files and the recipes of the images, unless that is
# done. It sets name and staged.
stage() {
  name=narwhal_${VERSION}_$1_$2
  staged=$work/$name
  [ ! -d "$staged" ] || return 0
  say "building $1/$2"
  mkdir "$staged"
  # The binary must not depend on the checkout's path or on its untracked files.
  GOOS=$1 GOARCH=$2 CGO_ENABLED=0 go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$VERSION" \
    -o "$staged/" ./cmd/narwhal
  (cd "$staged" && go version -m narwhal*) >"$out/$name.modules.txt"
  GOOS=$1 GOARCH=$2 CGO_ENABLED=0 scripts/licenses.sh >"$staged/THIRD_PARTY_LICENSES"
  cp LICENSE "$staged/"
  if [ "$1" = linux ]; then
    cp scripts/package/{apparmor.sh,narwhal-builder.apparmor,runner.Dockerfile} "$staged/"
    cp executor/engine.Dockerfile internal/workflow/runnertools/tools.txt "$staged/"
  fi
  touch -d "@$SOURCE_DATE_EPOCH" "$staged" "$staged"/*
}

archive() {
  stage "$1" "$2"
  if [ "$1" = windows ]; then
    (cd "$work" && TZ=UTC zip -q -X "$out/$name.zip" "$name"/*)
  else
    tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner -c "$name" | gzip -n >"$out/$name.tar.gz"
  fi
}

# stage_package_files writes the files that are the same in all packages to $work/package.
stage_package_files() {
  local dir=$work/package shell
  [ ! -d "$dir" ] || return 0
  stage linux "$host_arch"
  mkdir "$dir"
  cp scripts/package/{nfpm.yaml,narwhal.env,*.sh} "$dir/"
  sed 's,/usr/local/bin/narwhal,/usr/bin/narwhal,g' scripts/narwhal.service >"$dir/narwhal.service"
  for shell in bash fish zsh; do "$staged/narwhal" completion "$shell" >"$dir/completion.$shell"; done
  "$staged/narwhal" man "$dir/man"
  gzip -9n "$dir"/man/*
}

packages() {
  local format
  stage_package_files
  stage linux "$1"
  cp "$staged"/* "$work/package/"
  for format in deb rpm; do
    (cd "$work/package" && PACKAGE_ARCH=$1 PACKAGE_VERSION=$(package_version) \
      "$NFPM" package --packager "$format" --target "$out/$name.$format" >/dev/null)
  done
}

image() {
  stage linux "$host_arch"
  say "building the image $DIST_IMAGE from $DIST_IMAGE_BASE"
  cp -r "$staged" "$work/image"
  cp scripts/package/Dockerfile "$work/image/"
  docker build --quiet --force-rm --tag "$DIST_IMAGE" --build-arg "BASE=$DIST_IMAGE_BASE" \
    --build-arg "PACKAGES=$DIST_IMAGE_PACKAGES" --build-arg "VERSION=$VERSION" "$work/image" >/dev/null
  docker save "$DIST_IMAGE" | gzip -n >"$out/$name.image.tar.gz"
  sed "s,narwhal:latest,$DIST_IMAGE," scripts/package/compose.yaml >"$out/compose.yaml"
}

cd "$(dirname "$0")/.."
check_arguments "$@"
host_arch=$(go env GOHOSTARCH)
# Archives and packages use the commit's time for their files, so that a second run gives the same checksums.
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
out=$work/out
mkdir "$out"

for target in "$@"; do
  if [ "$target" = image ]; then image; else archive "${target%/*}" "${target#*/}"; fi
  if [[ $target == linux/* ]]; then packages "${target#*/}"; fi
done
(cd "$out" && sha256sum -- *) >"$work/SHA256SUMS"
mkdir -p "$DIST_DIR"
rm -f "$DIST_DIR"/narwhal_*_{linux,darwin,windows}_* "$DIST_DIR/compose.yaml"
mv "$out"/* "$work/SHA256SUMS" "$DIST_DIR/"
say "wrote the release files to $DIST_DIR"
