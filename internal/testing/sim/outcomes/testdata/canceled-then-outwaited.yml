# A deployment that a user has canceled counts as canceled, even if it passes, and a newer one waits for it.
pipelines:
    - jobs:
        - {name: j1, environment: staging}
events:
    - {do: tag}
    - {do: cancel, build: 1, job: j1}
    - {do: push}
    - {do: finish, build: 1, job: j1}
    - {do: finish, build: 2, job: j1}
