# A shell does not reach a builder for protected refs that a job gets only in its follow-up plan.
restricted: true
workflows: true
main: [image, w-image]
events:
    - {do: push, by: owner}
    - {do: 'POST /api/v1/jobs/{id}/shell', by: repoadmin}
    - {do: 'POST /api/v1/jobs/{id}/shell', by: developer}
    - {do: run, by: owner}
