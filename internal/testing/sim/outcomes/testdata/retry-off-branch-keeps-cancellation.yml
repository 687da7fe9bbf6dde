# A retry of a commit that has left its branch does not end a cancellation from before.
pipelines:
    - name: p
      jobs:
        - {name: j1}
    - name: q
      jobs:
        - {name: j1, needs: [{job: p/*}], when: [{status: failure}]}
events:
    - {do: push}
    - {do: finish, build: 1, job: p/j1}
    - {do: retry, build: 1}
    - {do: finish, build: 2, job: p/j1}
    - {do: retry, build: 2}
    - {do: cancel, build: 3}
    - {do: finish, build: 3, job: p/j1}
    - {do: push, back: 2, missed: true}
    - {do: retry, build: 2}
    - {do: finish, build: 4, job: p/j1}
