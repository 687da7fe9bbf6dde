package history

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// maxStatusCandidates limits the builds that WorkflowStatus decodes for one query.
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
		if run.Result != fsm.Failed && run.Result != fsm.Errored {
			continue
		}

		for _, id := range newer {
			for j := range v.StateWith(id).Jobs(id) {
				switch {
				case !run.Has(j) || j.TakenFrom != nil || passed[j.Name]:
				case j.Status == fsm.Passed:
					passed[j.Name] = true
				case id == b.ID && (j.Status == fsm.Failed || j.Status == fsm.Errored) && !j.Allowed():
					return b, j.Status
				}
			}
		}
		newer = nil
	}
	return nil, ""
}

func countsForWorkflow(b *fsm.Build) bool {
	return b.RefState == fsm.RefCurrent && b.Commit.Bundle == "" && !b.FromFork()
}

// namesFile reports whether text selects a run by its file. Several workflows can have the same name.
func namesFile(r fsm.WorkflowRun, text string) bool {
	r.Name = r.File
	return slices.Contains(r.Names(), strings.ToLower(text))
}
