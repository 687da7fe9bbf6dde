# If the only job of a protected build is rejected, nothing ran, and the commit shows the result of a lower level.
workflows: true
main: [w-sign]
events:
    - {do: POST /api/v1/builds, by: developer, workflow: w-sign.yml}
    - {do: POST /api/v1/builds, by: developer, ref: stranger, commit: developer}
    - {do: push, by: owner}
    - {do: run, by: owner}
