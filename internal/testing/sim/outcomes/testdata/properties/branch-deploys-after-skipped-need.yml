# The deployment runs although its dependency is skipped, so it must be held as any other.
workflows: true
jobs:
    - {name: test-a, for: branches}
    - {name: deploy-a, for: pushes, filter: true, needs: [test-a], if: '!failure() && !cancelled()', secret: true}
events:
    - {do: push, touch: ab}
    - {do: push, ref: topic, back: 1}
