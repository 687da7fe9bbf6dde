# An optional PIPELINE/* stays optional in a job that reads outputs.
pipelines:
    - name: p
      jobs:
        - {name: j2, when: [{status: failure}]}
    - name: q
      jobs:
        - {name: j2, needs: [{job: j1}, {job: p/*, optional: true}], reads: j1}
        - {name: j1}
events:
    - {do: tag}
    - {do: finish, build: 1, job: q/j1}
