# narwhal's own pipeline. Run `narwhal push` on a cluster that has the image from `scripts/images.sh go`.
name: narwhal
image: narwhal/go:local
timeout: 20m
schedule: [{cron: 0 3 * * *}]
jobs:
  vet:
    resources: {cpu: 1, memory: 2Gi}
    steps:
      - name: vet
        command: go vet ./...
  unit:
    resources: {cpu: 1, memory: 2Gi}
    steps:
      - name: pure
        command: go test ./fsm ./pipeline ./sched ./replica
      - name: logs
        command: go test ./joblog ./link
  # Needs the image from `scripts/images.sh release`, and the capability engine to build the container image.
  release:
    when: {event: tag, tag: "v*"}
    needs: [vet, unit]
    image: narwhal/release:local
    timeout: 1h
    resources: {memory: 6Gi}
    steps:
      - name: dist
        command: make dist VERSION="$NARWHAL_TAG" NFPM=/usr/local/bin/nfpm
    artifacts: {paths: [dist]}
  nights:
    when: {event: schedule}
    timeout: 2h
    resources: {cpu: 1, memory: 2Gi}
    steps:
      - name: ten thousand seeds
        command: go test ./internal/testing/sim -count=1 -timeout 0 -run TestSeeds -seeds 10000
