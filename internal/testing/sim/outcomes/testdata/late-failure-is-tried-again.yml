# The job fails after the next push has skipped it. The push after that must try it again.
pipelines:
    - name: p
      jobs:
        - {name: j2, trigger: true, wait: true}
        - {name: j3, when: [{path: c}], parallel: 2}
downstream:
    - name: p
      jobs:
        - {name: j1}
    - name: q
      jobs:
        - {name: j1}
events:
    - {do: start}
    - {do: push}
    - {do: finish, build: 1, job: p/j3 (1/2), exit: fail}
    - {do: finish, build: 4, job: p/j1}
    - {do: push}
