# A commit awaits its approval again after another build has passed its failed auxiliary job.
pipelines:
    - name: p
      jobs:
        - {name: j2, environment: production}
    - name: q
      jobs:
        - {name: j2, auxiliary: true}
events:
    - {do: push}
    - {do: retry, build: 1}
    - {do: finish, build: 2, job: q/j2, exit: temporary}
    - {do: finish, build: 1, job: q/j2}
