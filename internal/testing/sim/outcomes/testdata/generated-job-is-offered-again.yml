# After the rejection of a generated job, the next push runs its generator and its filtered dependency.
pipelines:
    - jobs:
        - name: gen
          when: [{path: a}]
          generate:
            - {name: pack, when: [{path: a}]}
            - {name: ship, needs: [{job: pack}], when: [{manual: true}]}
events:
    - {do: push, touch: a}
    - {do: finish, build: 1, job: gen}
    - {do: finish, build: 1, job: gen/pack}
    - {do: push, touch: b}
    - {do: reject, build: 1, job: gen/ship}
    - {do: push, touch: b}
    - {do: finish, build: 3, job: gen}
    - {do: finish, build: 3, job: gen/pack}
    - {do: approve, build: 3, job: gen/ship}
    - {do: push, touch: b}
