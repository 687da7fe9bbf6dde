# A status that waits for a label's job ends with it, also while the pull request's build still runs.
pipelines:
    - name: p
      when: [{event: pull_request, labeled: true}]
      jobs:
        - {name: j1}
    - name: q
      jobs:
        - {name: j1}
events:
    - {do: pull_request}
    - {do: label}
    - {do: retry, build: 1}
    - {do: finish, build: 2, job: p/j1}
