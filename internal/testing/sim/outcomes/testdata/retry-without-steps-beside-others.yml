# A passed retry ends the error of a job without steps, although other builds still run it.
pipelines:
    - name: p
      jobs:
        - {name: j1}
    - name: q
      jobs:
        - {name: j1, step: [{input: true}], matrix: 2}
events:
    - {do: start}
    - {do: retry, build: 1}
    - {do: finish, build: 2, job: q/j1 (1)}
    - {do: finish, build: 2, job: q/j1 (2)}
    - {do: retry, build: 2}
    - {do: retry, build: 3}
    - {do: finish, build: 4, job: q/j1 (1), exit: error}
    - {do: finish, build: 2, job: p/j1}
