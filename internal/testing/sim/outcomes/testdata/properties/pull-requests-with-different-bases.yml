# A pass for one base branch does not replace a failure for another.
job_statuses: true
jobs:
    - {name: test-a}
events:
    - {do: push}
    - {do: pull_request}
    - {do: pull_request, ref: "2", from: "1"}
    - {do: finish, exit: fail}
