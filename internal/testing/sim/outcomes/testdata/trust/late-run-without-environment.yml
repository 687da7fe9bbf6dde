# The build of a newer run cancels the jobs of an older one, also without an environment.
workflows: true
main: [after-key, after-sign, w-activities]
events:
    - {do: push, by: owner}
    - {do: push, by: owner}
    - {do: 'POST /builds/{id}/retry', by: developer}
    - {do: run, by: owner, nth: 5}
