# Neither the rerun nor an edit of the file may repeat a job that publishes without an environment.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
    - {name: deploy-a, filter: true, secret: true}
events:
    - {do: push, touch: a, break: true}
    - {do: run}
    - {do: push, touch: c}
    - {do: run}
    - {do: push, touch: c, rename: test-a}
    - {do: run}
    - {do: push, touch: c, remove: test-a}
