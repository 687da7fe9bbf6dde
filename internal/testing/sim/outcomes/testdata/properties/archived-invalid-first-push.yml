# A path filter sees the first push of a branch, although that had no plan and was archived.
jobs:
    - {name: lint}
    - {name: deploy-a, filter: true}
events:
    - {do: push, touch: a, invalid: true}
    - {do: push, invalid: true}
    - {do: archive}
    - {do: push}
