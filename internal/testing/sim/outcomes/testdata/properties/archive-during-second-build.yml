# A failure counts although its build is archived while another build of the commit runs.
job_statuses: true
jobs:
    - {name: lint}
    - {name: test-a, for: branches}
events:
    - {do: push}
    - {do: finish, exit: fail}
    - {do: pull_request}
    - {do: run}
    - {do: push, ref: topic, from: main}
    - {do: archive}
