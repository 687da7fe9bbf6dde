// Package statustext words the status of a build, job, attempt or step for people. The pages, the CLI and job logs all
// use it. Programs read the status and the cause from JSON instead.
//
// Invariant: the result depends only on stored values, so it is the same for an archived build.
package statustext

import (
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// explanations holds the text that follows the status for a cause.
var explanations = map[fsm.Cause]string{
	fsm.CauseOOM:        "out of memory",
	fsm.CauseImagePull:  "image pull failed",
	fsm.CauseCheckout:   "checkout failed",
	fsm.CauseEngine:     "container did not start",
	fsm.CauseNodeLost:   "node lost",
	fsm.CauseConfig:     "invalid configuration",
	fsm.CauseNeeds:      "a dependency did not pass",
	fsm.CauseRejected:   "not approved",
	fsm.CauseDenied:     "access denied",
	fsm.CauseReplaced:   "replaced by a newer build",
	fsm.CauseFailFast:   "another job failed",
	fsm.CauseDownstream: "triggered build did not pass",

	fsm.CauseNeedsNotRun: "a dependency is not run here",
}

// The stored reasons that name another job. The second form of unmetNeed is from before state version 7.
var (
	unmetNeed     = lazyregexp.New(`^(?:dependency (.+) did|it needs (.+), which did) not pass \((\w+)\)$`)
	unmetNeedTail = lazyregexp.New(strings.TrimPrefix(unmetNeed.String(), "^")) // also after the name of a job
	failedSibling = lazyregexp.New(`^canceled by fail_fast, because (.+) failed$`)
)

// olderCommit matches the stored reason of a deployment that newer work has replaced. It has the cause of a rejection or,
// after a rollback, of a cancellation.
var olderCommit = lazyregexp.New(`(?:^|: )((?:not deployed|stopped): (?:commit|job|build)) \S+ (?:is older than|is a later rollback|of) `)

var olderCommitTexts = map[string]string{
	"not deployed: job":    "not deployed: rolled back",
	"stopped: job":         "stopped: rolled back",
	"not deployed: build":  "not deployed: needs a rollback",
	"not deployed: commit": "not deployed: needs a rollback",
	"stopped: commit":      "stopped: a newer commit was deployed",
}

// The stored reasons about artifacts. Their causes also stand for an invalid pipeline file or a lost node.
var (
	expiredArtifacts = lazyregexp.New(`(?:^|: )the artifacts of job .+ expired at `)
	unsavedArtifacts = lazyregexp.New(`(?:^|: )the job passed, but its artifacts could not be saved: `)
)

// memoryShortage matches the stored reason of a job that was killed below its limit. It has the cause of a lost node.
var memoryShortage = lazyregexp.New(`(?:^|: )the node ran out of memory: `)

// movedRef matches the stored reason of a plan that was repeated for another commit.
var movedRef = lazyregexp.New(`^\S+ has moved (?:from|to) `)

// unreadVault matches the stored reason of a job that did not get its secrets. It has the cause of an invalid file.
var unreadVault = lazyregexp.New(`(?:^|: )read secrets from Vault: `)

// Outage replaces the result of Of for an attempt that has found a server down or rate-limited.
const Outage = "not started: server unavailable"

// Of returns a short text for a status and its cause, such as "failed", "timed out" or "not run: test failed". reason
// is the stored reason, and may be empty. The text can contain a job's name, which a user has chosen.
func Of(status fsm.Status, cause fsm.Cause, reason string) string {
	if text := namingOtherJob(cause, reason); text != "" {
		return text
	}
	switch {
	case cause == fsm.CauseTimeout:
		return "timed out"
	case cause == fsm.CauseNotRunHere && status == fsm.Passed:
		return "partly run here"
	case cause == fsm.CauseNotRunHere:
		return notRunHere
	case cause == fsm.CauseSkipped:
		return "skipped"
	case (cause == fsm.CauseRejected || cause == fsm.CauseCanceled) && status == fsm.Canceled && olderCommit.MatchString(reason):
		return olderCommitTexts[olderCommit.FindStringSubmatch(reason)[1]]
	case cause == fsm.CauseRejected && status == fsm.Canceled:
		return explanations[cause]
	case cause == fsm.CauseReplaced && movedRef.MatchString(reason):
		return "planned again for another commit"
	case cause == fsm.CauseConfig && expiredArtifacts.MatchString(reason):
		return string(status) + ": artifacts expired"
	case (cause == fsm.CauseConfig || cause == fsm.CauseNodeLost) && unsavedArtifacts.MatchString(reason):
		return string(status) + ": artifacts not saved"
	case cause == fsm.CauseNodeLost && memoryShortage.MatchString(reason):
		return string(status) + ": node out of memory"
	case cause == fsm.CauseConfig && unreadVault.MatchString(reason):
		return string(status) + ": cannot read from Vault"
	case explanations[cause] != "":
		return string(status) + ": " + explanations[cause]
	}
	return strings.ReplaceAll(string(status), "_", " ")
}

const notRunHere = "not run here"

// WithNotRun adds the number of a build's jobs that are not run here to the text of its status.
func WithNotRun(text string, jobs int) string {
	if jobs == 0 {
		return text
	}
	return text + ", " + display.Count(jobs, "job") + " " + notRunHere
}

// Detail returns the reason to show beside the result of Of. It is empty if that already includes the reason.
func Detail(cause fsm.Cause, reason string) string {
	if namingOtherJob(cause, reason) != "" {
		return ""
	}
	return Reason(reason)
}

// Reason returns a stored reason as people should read it: "dependency a failed" instead of "dependency a did not pass
// (failed)". The stored wording is replicated state, and cannot change.
func Reason(stored string) string {
	m := unmetNeedTail.FindStringSubmatch(stored)
	if m == nil {
		return stored
	}
	return strings.TrimSuffix(stored, m[0]) + "dependency " + describeNeed(m)
}

// describeNeed returns the name and the result of the dependency in a match of unmetNeed.
func describeNeed(m []string) string {
	result := m[3]
	if fsm.Status(result) == fsm.Canceled { // also the status of a dependency that was itself not run
		result = "did not pass"
	}
	return m[1] + m[2] + " " + result
}

// WithReason returns the status with its whole reason, which explains a cause better than the short text does. If there
// is no such reason, it is the same as Of.
func WithReason(status fsm.Status, cause fsm.Cause, reason string) string {
	if Detail(cause, reason) == "" {
		return Of(status, cause, reason)
	}
	return string(status) + ": " + reason
}

// namingOtherJob returns the text for a job that was canceled because of another job, and otherwise "".
func namingOtherJob(cause fsm.Cause, reason string) string {
	switch cause {
	case fsm.CauseNeeds:
		if m := unmetNeed.FindStringSubmatch(reason); m != nil {
			return "not run: " + describeNeed(m)
		}
	case fsm.CauseFailFast:
		if m := failedSibling.FindStringSubmatch(reason); m != nil {
			return "canceled: " + m[1] + " failed"
		}
	}
	return ""
}
