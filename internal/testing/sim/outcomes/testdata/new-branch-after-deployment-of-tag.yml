# A tag has deployed, and main has no valid push. A new branch has a change of main that the tag lacks.
pipelines:
    - jobs:
        - {name: j1, when: [{path: a}], environment: staging}
events:
    - {do: tag}
    - {do: finish, build: 1, job: j1}
    - {do: push, touch: a, edit: break}
    - {do: push, ref: dev, touch: b}
