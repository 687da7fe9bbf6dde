# A retry that is refused keeps its inherited failure, also with a blocking job.
pipelines:
    - schedule: true
      jobs:
        - {name: j3, needs: [{job: j1}], blocking: true}
        - {name: j1, environment: staging}
events:
    - {do: push}
    - {do: restore, overdue: true}
    - {do: push}
    - {do: push, back: 1}
    - {do: retry_failed, build: 4}
