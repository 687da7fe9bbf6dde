# Documentation that is built when it changes, and published from main.
# facts: changed=src/main.c
# facts: changed=docs/index.md,src/main.c
name: docs
image: python:3.13-slim
steps:
  - {name: build, commands: [pip install mkdocs, mkdocs build --strict]}
  - {name: links, needs: [build], image: "lychee:0.18", command: lychee site, allow_failure: true}
  - {name: publish, when: {branch: main, event: push}, secrets: [PAGES_KEY], command: ./publish.sh site}
when: {path: [docs/**, mkdocs.yml]}
artifacts: {paths: [site/], expire_in: 7d}
