# A commit stops being pending when its blocking job is skipped, although another job is still held.
pipelines:
    - name: p
      jobs:
        - {name: j1}
        - {name: j2, when: [{manual: true}]}
    - name: q
      jobs:
        - {name: j1, when: [{manual: true}]}
        - {name: j2, needs: [{job: p/j2}], when: [{status: failure}], blocking: true}
events:
    - {do: start}
    - {do: finish, build: 1, job: p/j1}
    - {do: reject, build: 1, job: p/j2}
