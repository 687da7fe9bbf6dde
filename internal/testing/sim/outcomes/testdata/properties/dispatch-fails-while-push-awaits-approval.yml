# A dispatched job's failure turns the badge red, although the job's first push still awaits approval.
workflows: true
jobs:
    - {name: package-a}
    - {name: test-b, gate: step}
events:
    - {do: push, touch: ab, break: true}
    - {do: start, job: test-b}
    - {do: approve}
