# The status that a merge group shares with the push of its branch is pending until both jobs have ended.
workflows:
    - name: p
      jobs:
        - {name: j1}
    - name: q
      without: [merge_group]
      jobs:
        - {name: j1}
events:
    - {do: merge_group}
    - {do: queue_push}
