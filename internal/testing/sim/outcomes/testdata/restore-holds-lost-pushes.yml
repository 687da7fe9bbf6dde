# A confirmed restore holds the deployments of lost pushes, also of a head that only a ref check finds.
pipelines:
    - jobs:
        - {name: deploy, environment: staging}
        - {name: test}
events:
    - {do: push}
    - {do: push}
    - {do: finish, build: 1, job: test}
    - {do: push}
    - {do: push}
    - {do: start}
    - {do: push}
    - {do: push, missed: true}
    - {do: try_backup, back: 7}
