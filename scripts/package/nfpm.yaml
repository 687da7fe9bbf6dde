# The .deb and .rpm packages. scripts/dist.sh collects the sources in one directory, and runs nfpm there.
name: narwhal
arch: ${PACKAGE_ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: devel
maintainer: The narwhal authors
homepage: https://github.com/codepr/narwhal
license: BSD-2-Clause
description: |
  Self-hosted CI system without a central server
  Every node receives webhooks, serves the API and the web UI, and runs jobs
  in Docker containers. This package has the node and the command-line client.
depends: [git, ca-certificates]
overrides:
  deb:
    recommends: [docker.io | docker-ce | moby-engine, git-lfs, nftables, openssh-client]
  rpm:
    recommends: [(moby-engine or docker-ce or docker), git-lfs, nftables, openssh-clients]
rpm:
  buildhost: localhost
scripts:
  postinstall: postinstall.sh
  preremove: preremove.sh
  postremove: postremove.sh
contents:
  - {src: narwhal, dst: /usr/bin/narwhal}
  - {src: narwhal.service, dst: /usr/lib/systemd/system/narwhal.service}
  # postinstall.sh copies this file to /etc. If the package owned the copy, dpkg would ask about a file that was
  # written before the installation.
  - {src: narwhal.env, dst: /usr/share/narwhal/narwhal.env, file_info: {mode: 0644}}
  - {src: narwhal-builder.apparmor, dst: /usr/share/narwhal/narwhal-builder.apparmor, file_info: {mode: 0644}}
  - {src: apparmor.sh, dst: /usr/share/narwhal/apparmor.sh, file_info: {mode: 0755}}
  - {src: engine.Dockerfile, dst: /usr/share/narwhal/engine.Dockerfile, file_info: {mode: 0644}}
  - {src: runner.Dockerfile, dst: /usr/share/narwhal/runner.Dockerfile, file_info: {mode: 0644}}
  - {src: tools.txt, dst: /usr/share/narwhal/tools.txt, file_info: {mode: 0644}}
  - {dst: /usr/share/narwhal, type: dir}
  - {src: man/*, dst: /usr/share/man/man1/}
  - {src: completion.bash, dst: /usr/share/bash-completion/completions/narwhal}
  - {src: completion.fish, dst: /usr/share/fish/vendor_completions.d/narwhal.fish}
  - {src: completion.zsh, dst: /usr/share/zsh/vendor-completions/_narwhal, packager: deb}
  - {src: completion.zsh, dst: /usr/share/zsh/site-functions/_narwhal, packager: rpm}
  - {src: LICENSE, dst: /usr/share/doc/narwhal/copyright, packager: deb}
  - {src: THIRD_PARTY_LICENSES, dst: /usr/share/doc/narwhal/THIRD_PARTY_LICENSES, packager: deb}
  - {dst: /usr/share/licenses/narwhal, type: dir, packager: rpm}
  - {src: LICENSE, dst: /usr/share/licenses/narwhal/LICENSE, type: license, packager: rpm}
  - {src: THIRD_PARTY_LICENSES, dst: /usr/share/licenses/narwhal/THIRD_PARTY_LICENSES, type: license, packager: rpm}
