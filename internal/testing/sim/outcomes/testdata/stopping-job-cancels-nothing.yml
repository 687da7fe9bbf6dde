# A job that is being stopped cancels no job of an older build.
pipelines:
    - name: p
      jobs:
        - {name: j1, group: {per_ref: true, cancel: true}, trigger: true, wait: true}
downstream:
    - name: p
      jobs:
        - {name: j1, reuse: c, group: {}}
    - name: q
      jobs:
        - {name: j1, needs: [{job: p/j1}], generate: [{name: j1, group: {two: true, cancel: true}}], reuse: b}
events:
    - {do: tag}
    - {do: finish, build: 2, job: p/j1}
    - {do: retry, build: 2}
    - {do: retry, build: 3}
    - {do: push}
    - {do: finish, build: 2, job: q/j1}
    - {do: finish, build: 3, job: p/j1}
    - {do: finish, build: 4, job: p/j1}
    - {do: push}
    - {do: finish, build: 4, job: q/j1}
