# cancel_in_progress applies to a job that is retried within its build.
pipelines:
    - name: p
      jobs:
        - {name: j1, group: {cancel: true}}
    - name: q
      group: {}
      jobs:
        - {name: j2}
events:
    - {do: start}
    - {do: start}
    - {do: retry_failed, build: 1}
