# A comment does not count the results of another pull request with the same commit.
pipelines:
    - jobs:
        - {name: j1, environment: production}
        - {name: j3, blocking: true, environment: production}
events:
    - {do: pull_request, back: 2}
    - {do: pull_request, ref: "2", back: 2}
    - {do: approve, build: 2, job: j3}
    - {do: finish, build: 2, job: j3}
    - {do: retry, build: 1}
    - {do: retry, build: 3}
    - {do: approve, build: 4, job: j1}
    - {do: finish, build: 4, job: j1}
