# A pull request of main's commit leaves the statuses of its workflow jobs alone, also if its own jobs are replaced.
workflows: true
main: [w-deploy, w-release]
events:
    - {do: push, by: owner}
    - {do: pull_request, by: repoadmin, before: true}
