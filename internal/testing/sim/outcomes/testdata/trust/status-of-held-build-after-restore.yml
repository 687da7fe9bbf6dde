# A claimed fork does not replace the pending status of a protected build whose only job a restore has held.
workflows: true
main: [w-sign]
events:
    - {do: POST /commit, by: developer, nth: 1, fork: true}
    - {do: POST /api/v1/builds, by: developer, workflow: w-sign.yml}
    - {do: restore, by: owner}
    - {do: run, by: owner}
