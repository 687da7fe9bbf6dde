# If a concurrency group has replaced main's job, its status does not show the result of a pull request's job.
workflows: true
main: [w-deploy, w-release]
events:
    - {do: push, by: owner}
    - {do: pull_request, by: developer, before: true}
    - {do: 'POST /api/v1/builds/{id}/cancel', by: developer}
    - {do: tick, by: owner}
