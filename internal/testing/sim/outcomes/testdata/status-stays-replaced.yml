# A failure that a newer build of its ref has replaced does not return with a build of another ref.
pipelines:
    - jobs:
        - {name: j1, generate: [{name: j2}], environment: production}
events:
    - {do: push, ref: dev, back: 1}
    - {do: approve, build: 1, job: j1}
    - {do: finish, build: 1, job: j1, exit: bad_file}
    - {do: push, ref: dev}
    - {do: push, missed: true}
    - {do: push, ref: dev, back: 1}
    - {do: push, back: 1}
    - {do: reject, build: 3, job: j1}
