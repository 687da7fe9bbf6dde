# A dispatched job's failure turns the badge red, although the job was rejected in its only push.
workflows: true
jobs:
    - {name: package-a}
    - {name: test-b, gate: step}
events:
    - {do: push, touch: ab, break: true}
    - {do: reject}
    - {do: run}
    - {do: start, job: test-b}
    - {do: archive}
    - {do: approve}
