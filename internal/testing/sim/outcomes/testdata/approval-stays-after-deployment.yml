# An unrelated push does not repeat staging while production awaits approval. After a rejection, the next one asks again.
pipelines:
    - jobs:
        - {name: stage, when: [{path: a}], environment: staging}
        - {name: ship, needs: [{job: stage}], when: [{path: a, manual: true}]}
events:
    - {do: push, touch: a}
    - {do: finish, build: 1, job: stage}
    - {do: push, touch: b}
    - {do: reject, build: 1, job: ship}
    - {do: push, touch: b}
    - {do: finish, build: 3, job: stage}
    - {do: push, touch: b}
    - {do: approve, build: 3, job: ship}
    - {do: finish, build: 3, job: ship}
    - {do: push, touch: b}
