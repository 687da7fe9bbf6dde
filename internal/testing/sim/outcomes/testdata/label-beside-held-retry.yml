# A status that waits for a label's job ends with it, also while a retry awaits approval.
pipelines:
    - name: p
      jobs:
        - {name: j1, when: [{event: pull_request, labeled: true}]}
        - {name: j2, when: [{manual: true}]}
    - name: q
      when: [{event: workflow_run}]
      jobs:
        - {name: j2}
events:
    - {do: start}
    - {do: pull_request}
    - {do: retry, build: 2}
    - {do: approve, build: 2, job: p/j2}
    - {do: finish, build: 2, job: p/j2}
    - {do: label}
    - {do: finish, build: 5, job: p/j1}
