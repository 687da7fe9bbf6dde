# The backup has an unfinished deployment, and a newer commit has been deployed since.
pipelines:
    - jobs:
        - {name: j1}
        - {name: j2, needs: [{job: j1}], environment: staging}
events:
    - {do: push}
    - {do: finish, build: 1, job: j1}
    - {do: finish, build: 1, job: j2}
    - {do: push}
    - {do: finish, build: 2, job: j1}
    - {do: finish, build: 2, job: j2}
    - {do: try_backup, back: 5}
