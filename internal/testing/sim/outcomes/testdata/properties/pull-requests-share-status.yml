# A pull request that skips a job does not replace its failure in another.
jobs:
    - {name: test-a}
    - {name: test-b, filter: true}
events:
    - {do: push, touch: ab, break: true}
    - {do: push, touch: a}
    - {do: pull_request, ref: "2", from: main}
    - {do: pull_request, from: main}
