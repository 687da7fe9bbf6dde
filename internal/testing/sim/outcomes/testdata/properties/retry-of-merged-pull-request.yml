# The retry of a merged pull request runs the same workflows, although its diff is now empty.
workflows: true
jobs:
    - {name: test-b}
    - {name: deploy-b, filter: true}
    - {name: guarded}
events:
    - {do: push}
    - {do: pull_request, id: 11, touch: ab, break: true}
    - {do: run}
    - {do: push, from: "1"}
    - {do: retry, of: 11}
