// Package outcomes compares narwhal with a reference model of docs/outcomes.md, on generated pipelines and histories.
//
// A scenario is a set of pipelines and a list of events, such as pushes, approvals and the exits of jobs. Each event goes
// to the model (model*.go) and to the real parser, planner, scheduler and state machine (cluster.go). Both must then
// accept or reject it alike, and show the same builds, jobs, branches and environments.
//
// Invariant: the model states the rules of the manual, and imports no code of narwhal. Both sides share only the
// scenario and the git history.
//
// The cluster has one node with unlimited capacity, and plans a build at once. Package sim covers the failures of nodes
// and the order of webhooks.
//
// The files workflow_*.go do the same for GitHub Actions workflows, with GitHub's rules as the reference.
//
// The files trust_*.go have another model on the same cluster and remote. Users with different rights act through the
// real API and webhook handlers, and mark everything that they write. No mark may reach a higher level or another
// repository, unless trust_rules.go lists an exception. Sign-in, commit statuses and the check of a repository's ID use
// a fake forge on loopback. A compromised worker acts through the real package permit.
//
// The files property_*.go have no model. They check properties of what users see, which property_rules.go lists.
//
// Start reading at check (check.go), checkWorkflows (workflow_check.go), checkTrust (trust_world.go) or checkProperties
// (property_world.go).
package outcomes
