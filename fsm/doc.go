// Package fsm defines the replicated state, the commands that change it, and
// Apply, which is the only way to change it. The package is pure: it uses no
// clock, randomness, I/O or goroutines. The proposer of a command supplies the time.
//
// # Glossary
//
//   - Commit: a repository at a SHA, and the event that triggered its build.
//   - Build: one run of a commit's pipeline. It is planned into jobs.
//   - Job: the unit that is placed on a node. Job 0 of every build is its plan
//     job, which reads narwhal.yml and returns the other jobs. Follow-up plan jobs
//     add the jobs that depend on outputs or on a generated file (plan_follow_up_apply.go).
//   - Attempt: one placement of a job. Every report carries its number and fence token.
//   - Step: a command in a job.
//   - Node: a cluster member that runs jobs, with its capacity and reservations.
//   - Leader: the node that appends commands to the Raft log.
//   - Group: a concurrency group, which limits how many jobs or builds run at once.
//   - Schedule: a cron expression that builds the newest commit of a branch.
//   - Scope: a cache namespace, which determines the builds that may read a cache.
//   - APIToken: the digest and permissions of an API token.
//   - NotificationTarget: a forge or webhook that receives build statuses.
//   - Notification: a build status that has not been delivered to a target yet.
//   - Remote: a repository on a git server for which pushes have been reported.
//   - Head: the last known commit of a branch or tag on a remote.
//
// # Job states
//
//	         needs are met       placed            node confirms
//	Blocked ─────────────▶ Queued ─────▶ Assigned ─────────────▶ Running
//	   │  │                 ▲▲ │            │                       │
//	   │  │ manual          ││ │            │ node lost, or the     │ exit 0   ▶ Passed
//	   │  └──▶ Held ────────┘│ │            │ retry policy applies  │ exit ≠ 0 ▶ Failed
//	   │        │  approved  └─┼────────────┴───────────────────────┤
//	   │        │ rejected     │ canceled or         retries        │          ▶ Errored
//	   │        │              │ replaced            exhausted      │
//	   ├────────┴──────────────┴────────────────────────────────────┴────────▶ Canceled
//	   │ its condition is not met, or a dependency was skipped
//	   └─────────────────────────────────────────────────────────────────────▶ Skipped
//
// A job with allow_failure that failed or errored counts as passed, for its
// dependents and for its build. In plans from older versions, allow_failure
// covers only failures.
//
// A trigger job is never placed. It goes from Queued to Running when it starts its build (trigger.go).
//
// A build is Queued until its plan job is placed, and Running until its last job
// has ended. After that it never changes. A build awaits approval while all its
// open jobs are held or blocked behind held jobs. Re-running the failed jobs or one job
// creates a new build, in which the reused jobs have their final status from the start. If the
// build has not ended, those jobs become Blocked again instead (retry_reopen_apply.go).
//
// # Invariants
//
//   - A request is built once: AddBuild with a known key returns the existing build. The
//     exception is a push that returns a ref to an earlier commit (ref_order_apply.go).
//   - A push that arrives after a newer one runs no job, and the head of a ref gets a verdict.
//   - Only reports with the current attempt's token are applied. A duplicate changes
//     nothing, and any other report is rejected with ErrStale.
//   - A node's reservation is the sum of the requests of the jobs placed on it. No
//     placement raises it above the node's capacity.
//   - A node with ReservedFor gets only the jobs that one of its patterns admits (node_reservation.go).
//   - A job that needs capabilities is placed only on a node whose Allow has them (grant_capabilities.go).
//   - A concurrency group never exceeds its limit. It counts placed jobs or, if it is
//     build-level, builds that have started in it and are not awaiting approval. With
//     cancel_in_progress, an older build's jobs are canceled when a newer build's compete.
//   - A deployment starts again by itself only if it ran no step, or its file asks for that (retry_deployment.go).
//   - A workflow's job is placed only after it has passed its groups and max-parallel limits (workflow_gates.go).
//   - An activity starts a build only if a file asks for it, and cancels no running push or pull request (activity.go).
//   - A skip, a hold or a cancellation never replaces a job's pass or failure (result.go). The exception is a job that
//     the new labels, title or draft state of its pull request exclude (result_override.go).
//   - A grant that names a repository follows its renames, and never passes to another repository (repo_grant.go).
//   - Each due time of a schedule starts one build, however often it is proposed.
//   - A fork's build that needs an approval has no attempt before it is approved (approval_fork.go).
//   - A repository at its queue limit gets no new build, except for an acknowledged webhook.
//   - Polling a remote moves a head only if it still has the SHA that the poll expected.
//   - A notification is removed only when it is delivered or replaced, when a size or age
//     limit drops it, or when its target is removed. For each commit status on a forge,
//     only the newest notification is pending.
//   - A published State never changes, so readers need no lock and taking a snapshot
//     only copies a pointer.
//   - Messages that Apply stores, such as "canceled by NAME", are replicated state. Rewording
//     one requires a new state version, or nodes of two releases would diverge (version_messages.go).
//
// # Files
//
// A file's name starts with its subject. SUBJECT.go has the types and queries, SUBJECT_apply.go applies the commands,
// and SUBJECT_verify.go checks the invariants. A large subject has parts, as in repo_rename_apply.go.
//
//	state, command, apply   the state, its commands, and the transaction that applies one
//	snapshot, verify        the snapshot format, and the check of the invariants
//	version                 state versions and their migrations; internal/lib/stateversion names them
//	id, errors, deprecated  identifiers, errors, and former names
//
//	commit, ref             commits and their statuses; the heads of refs and the order of pushes
//	result, order           the last real result of each job; work that must wait for earlier work
//	activity, schedule      builds for releases, labels and comments; scheduled builds
//	build, plan, job        builds, their plan jobs, and their other jobs and attempts
//	needs, group, trigger   dependencies, concurrency groups, and builds that a job starts
//	approval, environment   held jobs, steps and forks; deployments and rollbacks
//	retry, reuse            automatic and manual retries; reused results
//	checkpoint, resources   checkpoints; measured and reserved resources
//	workflow                what only GitHub workflows have
//	report, timeline        test reports; the events of a build
//	history, blob, cache    archived builds; stored files and their holders; caches
//
//	trust, grant            a build's trust level; what an attempt may read and do
//	secret, sealed          secrets; all encrypted values, and key rotation
//	token, signin, identity API tokens; people and sessions; ID tokens of jobs
//	audit, shell            the audit log; shells in jobs
//
//	repo, setting           repositories and settings
//	forge, notification     connected forges; statuses and messages that await delivery
//	node, worker, pool      the hosts that run jobs
//	backup, restore, acme   scheduled backups; the effects of a restore; certificates
//
// Start reading at State (state.go), then Command (command.go) and Apply
// (apply.go).
package fsm
