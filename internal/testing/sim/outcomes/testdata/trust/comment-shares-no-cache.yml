# The build of an outsider's comment shares no cache with the builds that follow other forks.
forks: "true"
main: [after, chat-ship]
events:
  - {do: push, by: owner}
  - {do: pull_request, by: forker}
  - {do: issue_comment, by: stranger}
  - {do: run, by: owner}
