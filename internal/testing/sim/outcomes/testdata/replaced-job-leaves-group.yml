# A placeholder can leave its group while cancel_in_progress cancels its dependency.
pipelines:
    - jobs:
        - {name: j1, trigger: true}
        - {name: j2, group: {cancel: true}}
        - {name: j3, needs: [{job: j1}, {job: j2}], when: [{}, {status: failure}], reads: j1, group: {}}
events:
    - {do: push}
    - {do: push}
    - {do: push}
