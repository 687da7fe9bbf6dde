# No path filter selects a job of a simulated pull request.
pipelines:
    - jobs:
        - {name: j1}
        - {name: j2, step: [{path: c}], parallel: 2, environment: production}
events:
    - {do: start}
    - {do: push, edit: skip_ci}
    - {do: approve, build: 1, job: j2 (1/2)}
    - {do: finish, build: 1, job: j2 (1/2), exit: lost}
    - {do: start, event: pull_request}
    - {do: finish, build: 3, job: j1}
