# A job's pending status ends even if a more trusted ref has refused that job without a status.
pipelines:
    - jobs:
        - {name: j1, when: [{branch: main}], matrix: 2, environment: staging}
        - {name: j4, needs: [{job: j1, optional: true}], matrix: 2}
events:
    - {do: pull_request}
    - {do: push, ref: dev, back: 1}
    - {do: finish, build: 2, job: j4 (1)}
    - {do: push}
    - {do: finish, build: 3, job: j1 (1), exit: drained}
    - {do: push, back: 1}
    - {do: finish, build: 2, job: j4 (2)}
