// Package notice sends commit statuses to forges and build events to outgoing webhooks. It runs on the leader. It
// posts the notifications that are pending in the replicated state, and records the results there.
//
// This package builds the statuses and messages (forge.go, check_run.go, comment.go, webhook.go) and classifies the
// responses (response.go). Package forge calls the forges' APIs. Package fsm decides which target gets which
// notification and when to back off, so a new leader continues where the old one stopped. window.go limits the
// concurrent requests, priority.go orders them, and pace.go keeps them within GitHub's limit.
//
// Invariants:
//
//   - A delivered notification is sent again only if the leader failed to record the
//     delivery.
//   - At most one notification is in flight per commit status on a forge, and per build on
//     a webhook, so an older one never arrives after a newer one.
//   - A secret is sent only to the URL that it was configured with. Only a commit status follows a redirect, and only
//     within the forge's API.
//
// Start reading at Due (due.go), then Notifier.Run.
package notice
