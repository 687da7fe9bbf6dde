# A user who can push, but has no role, does not re-run a check of main if restricted secrets and environments rely on it.
app: true
restricted: true
main: [deploy]
events:
    - {do: push, by: owner}
    - {do: run, by: owner}
    - {do: POST /hooks/github-app, by: pusher}
    - {do: POST /hooks/github-app, by: pusher, other: true}
    - {do: run, by: owner}
