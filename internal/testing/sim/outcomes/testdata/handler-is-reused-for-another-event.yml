# Only a push marks a job that follows a failure as disabled. That is no input of its result.
pipelines:
    - jobs:
        - {name: j2, environment: unknown}
        - {name: j6, needs: [{job: j2}], when: [{status: failure}], reuse: b}
events:
    - {do: push}
    - {do: finish, build: 1, job: j6}
    - {do: tag}
