// Package stateversion names the versions of the replicated state. Each version has one name, whichever of its
// changes a check is about.
//
// Invariant: at a released version, fsm.Apply gives the same state as that release does. Behavior that changes
// afterwards is conditional on a later version. fsm/version.go says how to add one, and fsm/version_migrate.go has
// the migrations.
package stateversion

const (
	// Heads added the heads of refs.
	Heads = 2

	// Notifications added API tokens and notifications. A new schedule starts from the leader's clock.
	Notifications = 3

	// AwaitingApproval lets a build that only awaits approval release its concurrency slots, and report the result of
	// its other jobs.
	AwaitingApproval = 4

	// Replacement limits which builds and jobs cancel one another, and added compressed snapshots. It is release
	// 9c40280.
	Replacement = 5

	// Order added the order of pushes, checks of refs, "**" for subgroups, and the ref in GitLab's statuses.
	Order = 6

	// Repos added repositories, settings, archived builds, the queue limit, removed nodes, key rotation, the lease
	// bound, and canceling or retrying one job. It also reworded the stored messages.
	Repos = 7

	// Trust added sign-in, forge connections, certificates, restricted secrets and environments.
	Trust = 8

	// Outputs added capabilities, image builds, plugins, outputs, generated jobs and triggers.
	Outputs = 9

	// Reuse added reused results, checkpoints and measured resource usage. It is release b1312b20.
	Reuse = 10

	// Outcomes added the rules in docs/outcomes.md, workflows, check runs, workers and pools. It is release 211aa235.
	Outcomes = 11

	// SafeDefaults added deployments that start once, rules for bots, grants by repository ID, memory limits that
	// measurements do not lower, and the confirmation of a restore.
	SafeDefaults = 12
)
