# A forced push is compared with earlier pushes, not with later ones.
pipelines:
    - name: p
      jobs:
        - {name: j1, when: [{path: a}]}
events:
    - {do: push, edit: break}
    - {do: push, back: 2}
