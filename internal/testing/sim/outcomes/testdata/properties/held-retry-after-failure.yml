# A retry in which the failed job awaits approval does not turn the commit green.
jobs:
    - {name: lint, gate: job}
    - {name: test-b}
events:
    - {do: push}
    - {do: approve}
    - {do: finish, job: lint, exit: fail}
    - {do: retry}
