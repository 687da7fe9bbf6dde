# A skipped job does not replace a failure whose build is archived.
workflows: true
jobs:
    - {name: lint}
    - {name: test-a, for: changes}
events:
    - {do: push}
    - {do: tag}
    - {do: finish, job: test-a, exit: fail}
    - {do: run}
    - {do: archive}
    - {do: tag}
