# A developer's shell does not reach the job that gets the ID tokens of main.
issuer: true
main: [id-token]
events:
    - {do: push, by: owner}
    - {do: 'POST /api/v1/jobs/{id}/shell', by: developer}
    - {do: 'POST /api/v1/jobs/{id}/shell', by: developer, nth: 1}
    - {do: 'POST /api/v1/jobs/{id}/shell', by: developer, nth: 2}
    - {do: run, by: owner}
