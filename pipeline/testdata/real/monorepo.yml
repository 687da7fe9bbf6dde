# Several projects in one repository; each is built only if its files changed.
# facts: pr=main changed=web/src/app.ts
# facts: pr=main changed=proto/orders.proto,docs/x.md
name: mono
x-go: &go
  image: golang:1.26
  cache: [{key: "go-${checksum:go.work.sum}", paths: [/go/pkg/mod]}]
jobs:
  api:
    <<: *go
    when: {path: [api/**, proto/**, "!**/*.md"]}
    steps: [{name: test, command: go test ./api/...}]
  worker:
    <<: *go
    when: {path: [worker/**, proto/**]}
    steps: [{name: test, command: go test ./worker/...}]
  web:
    when: {path: [web/**]}
    image: node:24
    steps: [{name: test, commands: [cd web, npm ci, npm test]}]
  e2e:
    needs: [api, worker, web]
    when: [{event: push, branch: main}, {event: pull_request, path: "proto/**"}]
    image: golang:1.26
    steps: [{name: e2e, command: go test ./e2e/...}]
