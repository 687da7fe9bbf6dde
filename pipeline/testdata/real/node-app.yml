# A TypeScript web application with pnpm, and a browser test in a separate image.
# facts: branch=feature/cart
name: shop
image: node:24
cache:
  - {key: "pnpm-${checksum:pnpm-lock.yaml}", restore_keys: [pnpm-], paths: [/root/.local/share/pnpm/store]}
jobs:
  check:
    steps:
      - {name: install, commands: [corepack enable, pnpm install --frozen-lockfile]}
      - {name: types, needs: [install], command: pnpm tsc --noEmit}
      - {name: lint, needs: [install], command: pnpm eslint ., allow_failure: true}
      - {name: unit, needs: [install], command: pnpm vitest run --reporter=junit --outputFile=unit.xml, retry: 1}
      - {name: bundle, needs: [types, unit], command: pnpm vite build}
    artifacts: {paths: [dist/], exclude: ["**/*.map"], reports: {junit: unit.xml}}
  browser:
    needs: [check]
    resources: {cpu: 2, memory: 4Gi}
    retry: {max: 2, when: [failure, timeout], backoff: 30s}
    services:
      - {name: web, image: nginx:1.29, ready: {port: 80}}
    steps:
      - name: playwright
        image: mcr.example/playwright:v1.60.0
        timeout: 10m
        commands: [corepack enable, pnpm playwright test]
      - {name: traces, when: on_failure, command: tar czf traces.tgz test-results}
    artifacts: {paths: traces.tgz, when: on_failure, expire_in: 3d}
  publish:
    needs: [browser]
    when: {event: push, branch: main}
    secrets: [CDN_KEY]
    concurrency: {group: shop-production}
    on_node_loss: fail
    steps: [{name: upload, command: ./tools/upload.sh dist}]
