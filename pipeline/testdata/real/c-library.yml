# A C library with make, several compilers, sanitizers and a nightly fuzzer.
# facts: event=schedule
# facts: branch=main changed=docs/manual.md
name: libring
when: {path: ["!docs/**", "!*.md"]}
schedule: [{cron: "@daily"}]
jobs:
  build:
    matrix:
      cc: [gcc-14, clang-19]
      flags: ["", -fsanitize=address, -fsanitize=undefined]
    image: debian:13
    steps:
      - name: build
        dependencies: [make, "gcc-14", "clang-19"]
        env: {CC: "${matrix.cc}", CFLAGS: "-O1 -g -Wall -Werror ${matrix.flags}"}
        command: make -j2 check
  fuzz:
    when: {event: schedule}
    image: debian:13
    timeout: 3h
    priority: -20
    resources: {cpu: 2}
    steps:
      - {name: fuzz, dependencies: [clang-19, make], timeout: 2h, command: make fuzz}
      - {name: keep, when: on_failure, command: tar czf crashes.tgz fuzz/crashes}
    artifacts: {paths: [crashes.tgz], when: on_failure, expire_in: 30d}
