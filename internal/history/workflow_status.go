package history

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// maxStatusCandidates limits the builds that are decoded for one status.
const maxStatusCandidates = 200

// WorkflowStatus returns the status of a workflow's file as its badge shows it: the result of its jobs on the newest
// commit of a branch that has one. If branch is empty, it uses the default branch, or else all refs. Forks, uploads and
// older commits never count.
func (v *View) WorkflowStatus(repo, file, branch string) (st BranchStatus) {
	refs := []string{"refs/heads/" + branch}
	if branch == "" {
		refs = []string{v.state.DefaultRef(repo), ""}
	}

	for _, ref := range refs {
		if st = v.newestRunResult(Query{Repo: repo, Workflow: file, Ref: ref}); st != (BranchStatus{}) {
			break
		}
	}
	if st.Result != fsm.Passed || st.Build.Commit.Event != fsm.EventPush {
		return st
	}

	// A later push without a plan has no runs, but would probably have started this workflow.
	head := v.BranchStatus(repo, st.Build.Commit.Branch())
	if head.Result == fsm.Errored && head.Build.ID > st.Build.ID && head.Build.Jobs == 1 {
		return head
	}
	return st
}

func (v *View) newestRunResult(q Query) (st BranchStatus) {
	candidates := 0
	for b := range v.Builds(q) {
		candidates++
		if candidates > maxStatusCandidates {
			break
		}

		run, ok := b.Run(q.Workflow)
		if !ok || !namesFile(run, q.Workflow) || !countsForWorkflow(b) {
			continue
		}

		st.Running = st.Running || !run.Status.Terminal()
		if b.Unreported && isFailure(run.Result) && v.passedInOtherRetries(q, b, run) {
			run.Result = fsm.Passed
		}
		if result, id := v.state.RunResult(b, run); isVerdict(result) {
			st.Build, st.Result = v.buildOr(id, b), result
			break
		}
	}

	if st.Result == fsm.Passed && st.Build.Unreported {
		if b, result := v.lastingFailure(q, &st.Build.Commit); b != nil {
			st.Build, st.Result = b, result
		}
	}
	return st
}

// lastingFailure returns a build of c in which a job of the workflow has failed, if that job has not passed since. It
// is for the events that send no commit status, because the state has no record of their jobs.
func (v *View) lastingFailure(q Query, c *fsm.Commit) (*fsm.Build, fsm.Status) {
	q.Ref, q.SHA = c.Ref, c.SHA

	candidates := 0
	var newer []fsm.BuildID // their jobs are read only if an older run has failed
	passed := make(map[string]bool)
	for b := range v.Builds(q) {
		run, ok := b.Run(q.Workflow)
		if !ok || !namesFile(run, q.Workflow) || !countsForWorkflow(b) {
			continue
		}

		candidates++
		if candidates > maxStatusCandidates {
			break
		}

		newer = append(newer, b.ID)
		if !isFailure(run.Result) {
			continue
		}

		for _, id := range newer {
			for j := range v.StateWith(id).Jobs(id) {
				switch {
				case !run.Has(j) || j.TakenFrom != nil || passed[j.Name]:
				case j.Status == fsm.Passed:
					passed[j.Name] = true
				case id == b.ID && isFailure(j.Status) && !j.Allowed():
					return b, j.Status
				}
			}
		}
		newer = nil
	}
	return nil, ""
}

// passedInOtherRetries reports whether the run has failed only in jobs that the retry b has copied, and each of those has
// since passed in another retry.
func (v *View) passedInOtherRetries(q Query, b *fsm.Build, run fsm.WorkflowRun) bool {
	failedIn := make(map[string]fsm.BuildID)
	for j := range v.StateWith(b.ID).Jobs(b.ID) {
		isLeftOut := j.Status == fsm.Skipped && j.Cause != fsm.CauseNeeds
		if !run.Has(j) || j.CountsAsPassed() || isLeftOut {
			continue
		}

		if j.TakenFrom == nil {
			return false
		}
		failedIn[j.Name] = j.TakenFrom.Build
	}

	q.Ref = b.Commit.Ref
	q.SHA = b.Commit.SHA

	candidates := 0
	for other := range v.Builds(q) {
		candidates++
		if candidates > maxStatusCandidates {
			break
		}
		if other.RetryOf == 0 || !countsForWorkflow(other) {
			continue
		}

		for j := range v.StateWith(other.ID).Jobs(other.ID) {
			if id, ok := failedIn[j.Name]; ok && id < other.ID && j.Status == fsm.Passed && j.TakenFrom == nil {
				delete(failedIn, j.Name)
				if len(failedIn) == 0 {
					return true
				}
			}
		}
	}
	return false
}

func isFailure(s fsm.Status) bool { return s == fsm.Failed || s == fsm.Errored }

func countsForWorkflow(b *fsm.Build) bool {
	return b.RefState == fsm.RefCurrent && b.Commit.Bundle == "" && !b.FromFork()
}

// namesFile reports whether text selects a run by its file. Several workflows can have the same name.
func namesFile(r fsm.WorkflowRun, text string) bool {
	r.Name = r.File
	return slices.Contains(r.Names(), strings.ToLower(text))
}
