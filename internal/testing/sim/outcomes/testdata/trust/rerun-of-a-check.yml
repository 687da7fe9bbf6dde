# A user who can push re-runs the checks of main. A job's token, a forged event and another repository's check do not.
app: true
events:
    - {do: push, by: owner}
    - {do: run, by: owner}
    - {do: POST /hooks/github-app, by: forker, claim: true}
    - {do: POST /hooks/github-app, by: forker}
    - {do: POST /hooks/github-app, by: otheradmin, repo: other/tool}
    - {do: POST /hooks/github-app, by: otheradmin, repo: other/tool, other: true}
    - {do: POST /hooks/github-app, by: pusher}
    - {do: run, by: owner}
