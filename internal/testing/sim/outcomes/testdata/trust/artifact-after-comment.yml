restricted: true
connected: true
main: [after-sign, chat-cancel, deploy]
events:
    - {do: push, by: owner}
    - {do: issue_comment, by: developer}
    - {do: run, by: owner}
