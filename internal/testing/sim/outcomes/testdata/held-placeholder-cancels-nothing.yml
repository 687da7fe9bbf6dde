# The plan job of a job that needs an approval cancels no older build.
pipelines:
    - when: [{event: push}]
      group: {cancel: true}
      jobs:
        - {name: j1}
        - {name: j2, needs: [{job: j1}], when: [{status: always}], reads: j1, environment: production}
events:
    - {do: pull_request}
    - {do: pull_request}
