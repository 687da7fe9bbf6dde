# An image for workflows that has the tools of GitHub's runners, so that jobs need not install them. Its context is the
# directory of tools.txt, which is beside this file in a release, and in internal/workflow/runnertools in the source:
#
#   docker build -t runner -f runner.Dockerfile --build-arg BASE=debian:13 .
#
# BASE is an image of Debian or Ubuntu whose user is root. LARGE names the tools to add among those that tools.txt marks
# as large, such as "go mvn", or is "all".
ARG BASE=ubuntu:24.04
FROM ${BASE}

ARG LARGE=""
ARG DEBIAN_FRONTEND=noninteractive
COPY tools.txt /usr/local/share/narwhal/tools.txt

# awk prints each command with its program and its packages. It selects a release as narwhal does. The first loop leaves
# out the commands that the base has, which may come from other packages. The second links those that are not in PATH.
RUN set -eu; . /etc/os-release; version=${VERSION_ID:-99}; \
    awk -v id="$ID" -v version="${version%%.*}" -v large=" $LARGE " ' \
      BEGIN { \
        n = split(id == "debian" ? "11 12 13" : id == "ubuntu" ? "20 22 24" : "", known, " "); \
        for (i = 1; i <= n; i++) if (known[i] <= version + 0) release = id known[i]; \
        if (release == "") { print "BASE must be Debian from 11, or Ubuntu from 20.04" >"/dev/stderr"; exit 1 } \
      } \
      NF && !/^#/ { \
        split("", word); \
        for (i = 3; i <= NF; i++) { split($i, pair, "="); word[pair[1]] = pair[2] } \
        n = split($1, commands, ","); \
        wanted = !("large" in word) || large == " all "; \
        for (i = 1; i <= n; i++) if (index(large, " " commands[i] " ")) wanted = 1; \
        packages = (release in word) ? word[release] : (id in word) ? word[id] : $2; \
        gsub(",", " ", packages); \
        for (i = 1; wanted && packages != "-" && i <= n; i++) { \
          program = ("program" in word) ? word["program"] : ("dir" in word) ? word["dir"] "/" commands[i] : commands[i]; \
          print commands[i], program, packages \
        } \
      }' /usr/local/share/narwhal/tools.txt >/tmp/tools; \
    all="ca-certificates sudo tzdata libicu-dev libsqlite3-dev libssl-dev libyaml-dev"; \
    while read -r name _ packages; do command -v "$name" >/dev/null || all="$all $packages"; done </tmp/tools; \
    apt-get -q update; \
    apt-get -q install -y --no-install-recommends $all; \
    while read -r name program _; do \
      command -v "$name" >/dev/null || ln -s "$(command -v $program)" "/usr/local/bin/$name"; \
    done </tmp/tools; \
    apt-get clean; rm -rf /tmp/tools /var/lib/apt/lists/*
