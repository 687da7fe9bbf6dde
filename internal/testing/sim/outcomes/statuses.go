package outcomes

// This file checks the commit statuses against the builds, which the model has confirmed. No status is delivered, so
// the forge's queue holds the latest one of each name. The notifier omits some requests for that queue, after a rate
// limit and for schedules; package notice tests that the forge still ends with these results.

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

var forgeName = fsm.ForgeTargetName("git.example")

// checkStatuses returns an error if a status of the state after an event breaks a rule of docs/forges.md.
func checkStatuses(before, after *fsm.State) error {
	failed := map[string]bool{}
	for n := range before.Notifications(forgeName) {
		if n.Job == nil && (n.Build.Result() == fsm.Failed || n.Build.Result() == fsm.Errored) {
			failed[n.StatusSlot()] = true
		}
	}
	for n := range after.Notifications(forgeName) {
		b, _ := after.Build(n.Build.ID)
		if n.Job != nil {
			b, _ = after.Build(n.Job.Job.Build) // builds can share the status of a workflow's job
			if err := checkJobStatus(after, b, n.Job); err != nil {
				return fmt.Errorf("the status %s of build %d %w", n.Job.Name, b.ID, err)
			}
			continue
		}
		shown := n.Build.Result()
		switch {
		case !shown.Terminal() && !mayBePending(after, b), shown.Terminal() && shown != b.Result() && !hasJobResult(after, b, shown):
			return fmt.Errorf("the status of build %d is %s, but its result is %s", b.ID, shown, b.Result())
		case isSuccess(shown) && failed[n.StatusSlot()] && !hasNewResult(before, after, b):
			return fmt.Errorf("the old result of build %d has replaced a failure", b.ID)
		}
	}
	return nil
}

// mayBePending reports whether a build has no result yet, waits in the middle of a job, or cannot pass without an approval.
// After a restore, that applies to any held job.
func mayBePending(s *fsm.State, b *fsm.Build) bool {
	nothingRan := b.Result() == fsm.Skipped || b.Result() != fsm.Passed && !hasOwnVerdict(s, b)

	for j := range s.Jobs(b.ID) {
		if j.Status.Placed() || !j.Status.Terminal() && (nothingRan || j.Interrupted || j.Spec != nil && j.Spec.Blocking) {
			return true
		}
	}
	return !b.Result().Terminal() || hasInterruptedJob(s, b.Commit.SHA)
}

// hasInterruptedJob reports whether a restore holds a job of a commit.
func hasInterruptedJob(s *fsm.State, sha string) bool {
	for b := range s.Builds(0) {
		for j := range s.Jobs(b.ID) {
			if b.Commit.SHA == sha && j.Interrupted && j.Status == fsm.Held {
				return true
			}
		}
	}
	return false
}

// hasOwnVerdict reports whether a job of b has tested the commit, or has a failure that no other build has replaced.
func hasOwnVerdict(s *fsm.State, b *fsm.Build) bool {
	for j := range s.Jobs(b.ID) {
		tests := j.Kind == fsm.KindRun && !j.SkipsAllSteps() && !j.Spec.Auxiliary
		fails := (j.Status == fsm.Failed || j.Status == fsm.Errored) && !j.Allowed()
		if tests && j.Status == fsm.Passed || fails && (tests || !hasOtherResult(s, b, j)) {
			return true
		}
	}
	return false
}

// hasJobResult reports whether a job of b has or had a result. TestProperties checks which job's result must count.
func hasJobResult(s *fsm.State, b *fsm.Build, result fsm.Status) bool {
	for j := range s.Jobs(b.ID) {
		statuses := []fsm.Status{j.Status}
		for _, run := range j.EarlierRuns {
			statuses = append(statuses, run.Status)
		}

		isAllowed := j.Spec != nil && j.Spec.AllowFailure && result == fsm.Passed
		wasKeptFromRunning := j.RunCanceled != nil || j.Cause == fsm.CauseNeeds // a workflow shows the latter as skipped
		if slices.Contains(statuses, result) || isAllowed || wasKeptFromRunning && result == fsm.Canceled {
			return true
		}

		// If a later event passes an auxiliary job, and no other job has run, the commit counts as skipped.
		if result == fsm.Skipped && j.Spec != nil && j.Spec.Auxiliary && hasOtherResult(s, b, j) {
			return true
		}
	}
	return false
}

// hasNewResult reports whether an event has changed the result of a build, has let a job of its commit and ref pass, or
// has added a retry of them that has passed at once.
func hasNewResult(before, after *fsm.State, b *fsm.Build) bool {
	for other := range after.Builds(0) {
		if other.Commit.SHA != b.Commit.SHA {
			continue
		}
		if _, existed := before.Build(other.ID); !existed && other.RetryOf != 0 && other.Result() == fsm.Passed {
			return true
		}

		for j := range after.Jobs(other.ID) {
			old, ok := before.Job(j.ID)
			counts := other.ID == b.ID || other.Commit.Ref == b.Commit.Ref && j.Kind == fsm.KindRun
			if counts && j.CountsAsPassed() && (!ok || !old.EndedAt.Equal(j.EndedAt)) {
				return true
			}
		}
	}

	old, ok := before.Build(b.ID)
	return !ok || old.Result() != b.Result()
}

// checkJobStatus checks the status of a job, a matrix or a pipeline.
func checkJobStatus(s *fsm.State, b *fsm.Build, shown *fsm.JobStatus) error {
	if !shown.Status.Terminal() && b.Status.Terminal() && !awaitsOtherBuild(s, b, strings.TrimSuffix(shown.Name, " [narwhal]")) {
		return errors.New("is pending after the build has ended")
	}
	if !isSuccess(shown.Status) || shown.Allowed {
		return nil
	}
	for j := range s.Jobs(b.ID) {
		if hasOtherResult(s, b, j) {
			continue
		}

		failed := (j.Status == fsm.Failed || j.Status == fsm.Errored) && !j.Allowed()
		if j.Spec != nil && j.Spec.Workflow != nil {
			notRun := j.Cause == fsm.CauseNeeds || j.Cause == fsm.CauseCanceled
			if (failed || notRun) && j.Spec.Workflow.Title == shown.Name {
				return fmt.Errorf("is a success, but %s is %s", j.Name, j.Status)
			}
		} else if failed && j.Spec != nil && (j.Name == shown.Name || j.Spec.Of == shown.Name || j.Spec.Pipeline == shown.Name) {
			return fmt.Errorf("is a success, but %s is %s", j.Name, j.Status)
		}
	}
	return nil
}

// hasOtherResult reports whether another build of b's commit has passed j after its failure, or is a retry that has
// passed without j. If j has not failed, any pass counts.
func hasOtherResult(s *fsm.State, b *fsm.Build, j *fsm.Job) bool {
	hasFailed := j.Status == fsm.Failed || j.Status == fsm.Errored
	for other := range s.Builds(0) {
		if other.ID == b.ID || other.Commit.SHA != b.Commit.SHA || hasFailed && other.Commit.Ref != b.Commit.Ref {
			continue
		}

		isPassedRetry := other.RetryOf != 0 && (other.Result() == fsm.Passed || other.LastVerdict == fsm.Passed)
		for later := range s.Jobs(other.ID) {
			plansIt := !hasFailed && later.Placeholder != nil && later.Placeholder.Name == j.Name
			replaces := later.Name == j.Name || plansIt || isPassedRetry
			if replaces && later.CountsAsPassed() && (!hasFailed || !later.EndedAt.Before(j.EndedAt)) {
				return true
			}
		}
	}

	for _, run := range slices.Backward(j.EarlierRuns) {
		if run.Status == fsm.Passed || run.Status == fsm.Failed || run.Status == fsm.Errored {
			return !hasFailed && run.Status == fsm.Passed
		}
	}
	return false
}

// awaitsOtherBuild reports whether a build of b's commit has an unfinished job that shares a status: a workflow's job
// with this title, a blocking job of this pipeline, or a job that a restore has interrupted.
func awaitsOtherBuild(s *fsm.State, b *fsm.Build, name string) bool {
	for other := range s.Builds(0) {
		for j := range s.Jobs(other.ID) {
			switch {
			case j.Status.Terminal(), j.Spec == nil, other.Commit.SHA != b.Commit.SHA:
			case j.Spec.Workflow != nil && j.Spec.Workflow.Title == name, j.Spec.Blocking && j.Spec.Pipeline == name,
				other.Interrupted && slices.Contains([]string{j.Name, j.Spec.Of, j.Spec.Pipeline}, name):
				return true
			}
		}
	}
	return false
}

func isSuccess(s fsm.Status) bool { return s == fsm.Passed || s == fsm.Skipped }
