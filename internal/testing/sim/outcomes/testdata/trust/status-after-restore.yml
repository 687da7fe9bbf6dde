# A branch's build does not replace the pending status of a protected job that a restore has held.
restricted: true
main: [deploy]
events:
    - {do: push, by: developer, before: true}
    - {do: POST /commit, by: developer}
    - {do: restore, by: owner}
    - {do: run, by: owner}
