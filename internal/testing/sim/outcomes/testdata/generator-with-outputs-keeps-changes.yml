# The jobs of a generator that reads outputs keep their pending changes.
pipelines:
    - jobs:
        - {name: j1, trigger: true}
        - {name: j2, needs: [{job: j1}], reads: j1, generate: [{name: j1, when: [{path: a}]}]}
events:
    - {do: push, touch: a}
    - {do: push}
    - {do: finish, build: 3, job: j2}
