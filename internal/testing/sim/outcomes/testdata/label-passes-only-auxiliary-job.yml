# A label's build ends the failure of an auxiliary job, so nothing that counts has run.
pipelines:
    - jobs:
        - {name: j1, when: [{}, {event: pull_request, labeled: true}], auxiliary: true}
events:
    - {do: pull_request}
    - {do: finish, build: 1, job: j1, exit: temporary}
    - {do: label}
    - {do: finish, build: 2, job: j1}
