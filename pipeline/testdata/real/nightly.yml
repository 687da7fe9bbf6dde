# Scheduled builds with inputs.
# facts: event=schedule input.suite=full
# facts: event=manual input.suite=quick
name: nightly ${inputs.suite}
inputs:
  suite: {type: choice, options: [quick, full], required: true}
schedule:
  - {cron: "0 1 * * 1-5", inputs: {suite: quick}}
  - {cron: "0 1 * * 6", timezone: Asia/Tokyo, inputs: {suite: full}}
when: {event: [schedule, manual]}
image: golang:1.26
env: {SUITE: "${inputs.suite}"}
jobs:
  soak:
    when: {event: [schedule, manual], env: {SUITE: full}}
    timeout: 1d
    labels: {disk: nvme}
    resources: {cpu: 8, memory: 16Gi, disk: 100Gi}
    retry: {max: 1, when: node_lost}
    steps: [{name: soak, shell: bash, command: "make soak | tee soak.log"}]
  bench:
    steps: [{name: bench, command: "go test -bench . ./... > bench.txt"}]
    artifacts: {paths: bench.txt, expire_in: 365d}
