# A push to the ref of a reported pull request is no change of its base, so a fork's build does not take over its status.
forks: "true"
events:
    - {do: pull_request, by: forker, before: true}
    - {do: POST /commit, by: developer, input: true, other: true}
    - {do: POST /commit, by: developer}
    - {do: run, by: owner}
