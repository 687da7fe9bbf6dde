package cli

// This file reports the result of a build that a command has waited for.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

const (
	// A command that does not follow its build waits to find out whether a job will run: planQueueWait for a node to
	// take the plan job, and then planWait for its result.
	planQueueWait = 2 * time.Second
	planWait      = time.Minute
	// maxSkipReasons limits the jobs that are listed for a build in which nothing ran.
	maxSkipReasons = 50
)

// errStopFollowing ends a build's stream before the build has ended.
var errStopFollowing = errors.New("stop following the build")

// buildExitError returns nil if the build passed and something ran, and otherwise an error that only sets exit status 1.
func buildExitError(b api.Build) error {
	if cmp.Or(b.Outcome, b.Status) == fsm.Passed { // older nodes send only the status
		return nil
	}
	return exit.Error{Code: exit.Failed}
}

// failedBeforeApproval reports whether a build awaits approval, and would not pass even if its held jobs did. A
// retried job that is held again keeps its failure in the build's result, but can still pass.
func failedBeforeApproval(b *api.Build) bool {
	bad := []fsm.Status{fsm.Failed, fsm.Errored, fsm.Canceled}
	return b.Outcome == fsm.AwaitingApproval && slices.Contains(bad, b.Result) &&
		slices.ContainsFunc(b.Jobs, func(j api.Job) bool {
			return j.Status == fsm.Canceled || slices.Contains(bad, j.Status) && !j.Allowed
		})
}

// printResult prints a build's warnings and its result.
func (r *remote) printResult(b api.Build) {
	for _, w := range b.Warnings {
		r.infof("warning: %s", terminal.Plain(w.String()))
	}
	r.printLines(resultLines(&b))
}

func (r *remote) printLines(lines []string) {
	for _, line := range lines {
		r.infof("%s", terminal.Plain(line))
	}
}

// resultLines describes a build that has ended or awaits approval.
func resultLines(b *api.Build) []string {
	switch b.Outcome {
	case fsm.Skipped:
		return slices.Concat([]string{fmt.Sprintf("build %d skipped: nothing ran", b.ID)}, skipReasons(b), eventHint(b))
	case fsm.AwaitingApproval:
		return resultSoFar(b)
	}
	status := statustext.WithNotRun(statustext.Of(b.Status, b.Cause, b.Reason), b.NotRunHere)
	lines := []string{fmt.Sprintf("build %d %s", b.ID, status)}
	if b.Reason != "" { // may have several lines, such as the errors of a pipeline file
		lines = append(lines, strings.Split(statustext.Reason(b.Reason), "\n")...)
	}
	return lines
}

// resultSoFar describes a build that awaits approval, with the jobs that keep it from passing.
func resultSoFar(b *api.Build) []string {
	soFar := string(b.Result) + " so far"
	if !b.Result.Terminal() || b.Result == fsm.Skipped {
		soFar = "nothing has run"
	}
	lines := []string{fmt.Sprintf("build %d is awaiting approval; %s", b.ID, soFar)}
	for _, j := range b.Jobs {
		if (j.Status == fsm.Failed || j.Status == fsm.Errored) && !j.Allowed {
			reason, _, _ := strings.Cut(j.Reason, "\n")
			lines = append(lines, strings.TrimSuffix(fmt.Sprintf("job %s (%s) %s: %s", j.ID, j.Name, j.Status, reason), ": "))
		}
	}
	return lines
}

// skipReasons returns one line for each job that a condition has excluded, or whose steps were all excluded.
func skipReasons(b *api.Build) (lines []string) {
	for _, j := range b.Jobs {
		if j.Reason != "" && (j.Kind != fsm.KindPlan || j.Status == fsm.Skipped) {
			lines = append(lines, "  "+j.Name+": "+j.Reason)
		}
	}
	if more := len(lines) - maxSkipReasons; more > 0 {
		lines = append(lines[:maxSkipReasons], fmt.Sprintf("  and %d more; see `narwhal build %d`", more, b.ID))
	}
	return lines
}

// requiredEvents matches the reasons of package pipeline for a condition on the event.
var requiredEvents = lazyregexp.New(`\b(?:event|NARWHAL_EVENT) is \S+; requires ([a-z_ ]+)`)

// eventHint suggests the value of --event that the conditions of a manual build ask for. It returns at most one line.
func eventHint(b *api.Build) []string {
	if b.Event != fsm.EventManual || b.TriggeredBy != nil {
		return nil
	}
	var wanted []string
	for _, j := range b.Jobs {
		for _, m := range requiredEvents.FindAllStringSubmatch(j.Reason, -1) {
			events := strings.Split(strings.TrimSpace(m[1]), " or ")
			if !slices.ContainsFunc(events, func(e string) bool { return !strings.HasPrefix(e, "not ") }) {
				events = slices.DeleteFunc(slices.Clone(buildEvents), func(e string) bool { return slices.Contains(events, "not "+e) })
			}
			wanted = append(wanted, events...)
		}
	}
	possible := []string{"push", "pull_request", "schedule", "manual"}
	if strings.HasPrefix(b.Ref, "refs/tags/") {
		possible = []string{"tag", "manual"}
	}
	for _, event := range possible {
		if slices.Contains(wanted, event) {
			return []string{fmt.Sprintf("to run the jobs of the event %s, start the build with --event %[1]s", event)}
		}
	}
	if slices.Contains(wanted, "tag") {
		return []string{"to run the jobs of the event tag, use `narwhal start` with --ref TAG --event tag"}
	}
	return nil
}

// checkSomethingRuns waits for a new build to be planned. If all its jobs or their steps are skipped, it prints
// why and returns an error that sets exit status 1.
func (r *remote) checkSomethingRuns(ctx context.Context, id fsm.BuildID) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	deadline := time.AfterFunc(planWait, cancel)
	defer deadline.Stop()
	var last api.Build
	err := r.client.FollowBuild(ctx, id, func(b api.Build) error {
		last = b
		switch {
		case len(b.Jobs) == 0:
		case b.Jobs[0].Status.Terminal():
			return errStopFollowing
		case b.Jobs[0].Status.Placed():
			deadline.Reset(planWait)
		default:
			deadline.Reset(planQueueWait)
		}
		return nil
	})
	if err != nil && !errors.Is(err, errStopFollowing) { // the build was accepted, so this is no failure
		r.infof("build %d is not planned yet; `narwhal build --wait %[1]d` reports whether it runs anything", id)
	}
	if last.Outcome != fsm.Skipped && !last.NothingToRun {
		return nil
	}
	last.Outcome = fsm.Skipped // a job without steps to run still waits for a node
	r.printResult(last)
	return buildExitError(last)
}
