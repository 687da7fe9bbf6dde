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
//
// # Rules that the manual leaves out
//
// Results of builds:
//   - The result of an ended build also leaves out the dependents of a rejected job that is not blocking.
//   - If a trigger waits for a build that awaits approval, that build's result decides. With failed, errored or
//     canceled, the trigger ends with that status. Otherwise it counts like a job at a manual step.
//   - A build with a job at a manual step keeps its concurrency group. A rejected step fails its job, and a
//     cancellation makes the result canceled.
//   - If one required dependency is skipped and another does not pass, the first to end decides whether the job is
//     skipped or canceled.
//   - A retry of jobs in an unfinished build runs them again in the same build.
//   - A canceled workflow does not pass, even if all its jobs that still ran have passed. A build that starts no
//     workflow and has no narwhal.yml is skipped.
//
// Results of branches:
//   - A badge stays red until a later push has passed or dropped each failed job, or a retry passes that no longer has
//     it.
//   - Pass rates count passed, failed and errored builds, without dispatched and scheduled workflows.
//
// Path filters:
//   - A failure in a scheduled or manual build also makes the next push run the job.
//   - A dependent that is held, or whose failure is allowed, makes a job run only if its own filter matched.
//   - A new workflow gets the changes for which removed jobs have not passed.
//   - If a new branch lacks the commit that last ended a failure on the default branch, it is compared with that too.
//   - A deployment that a branch would skip for the lack of own changes remains if another one needs it that the
//     default branch has not made last.
//   - Such a job cancels no other job of its group, unless it is approved. If it is queued when its environment gets a
//     commit that it lacks, it is held, or errors if it has had an attempt.
//   - The copies of a parallel job share their changes.
//   - If "if" has skipped a job for a change, its dependencies or its workflow run again once that condition holds.
//     That push skips the deployments that have no changes, and what requires them, except in the chain of "needs" of a
//     deployment that "if" had skipped. Environments, triggers, and remote or nested calls count as deployments.
//   - A retry sees at least the changes that the original build saw.
//   - Closing a pull request sees each change that has selected one of its jobs.
//
// Schedules:
//   - Each due time creates one build, whose plan job looks up the branch. The file there replaces the branch's
//     schedules.
//   - If the branch, the file or the schedule is gone, the build is canceled with the cause "skipped". A missing branch
//     loses all its schedules.
//   - If the file is invalid or the remote does not respond, the build is errored and the schedules are unchanged.
package outcomes
