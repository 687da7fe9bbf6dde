# A result that a retry copies does not replace a later failure.
workflows: true
jobs:
    - {name: test-a}
    - {name: deploy-a}
events:
    - {do: push}
    - {do: retry, id: 4}
    - {do: run}
    - {do: retry}
    - {do: retry, of: 4, job: deploy-a}
    - {do: finish, job: test-a, exit: fail}
