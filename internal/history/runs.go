package history

// This file selects builds by the runs of their workflows, and by the branches of their pull requests. Each such fact
// is a term, which a segment stores as text.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// termEscaper removes the separators of terms and of builds from a name.
var termEscaper = strings.NewReplacer("\n", " ", "\t", " ", "\x00", " ")

// workflowTerm returns the term for a run. Without a status, it is a prefix of the terms with any.
func workflowTerm(name string, status fsm.Status) string {
	return "\nw" + termEscaper.Replace(strings.ToLower(name)) + "\t" + string(status)
}

// branchTerm returns the term for a pull request. If withForks is false, a fork's pull request lacks the term: anyone
// can name a branch "main" there.
func branchTerm(branch string, withForks bool) string {
	term := "\nb" + termEscaper.Replace(branch) + "\t"
	if withForks {
		return term
	}
	return term + "own"
}

// termsOf returns the terms of a build.
func termsOf(b *fsm.Build) string {
	var terms strings.Builder
	if c := &b.Commit; c.Event == fsm.EventPullRequest && c.SourceBranch != "" {
		terms.WriteString(branchTerm(c.SourceBranch, b.FromFork()))
	}

	for _, r := range ownRuns(b) {
		for _, name := range slices.Compact(r.Names()) {
			terms.WriteString(workflowTerm(name, r.Status))
		}
	}
	return terms.String()
}

// ownRuns returns the runs that a build has not only copied. A build of one workflow counts before it has a plan.
func ownRuns(b *fsm.Build) []fsm.WorkflowRun {
	if len(b.Runs) == 0 && b.Commit.Workflow != "" {
		return []fsm.WorkflowRun{{File: b.Commit.Workflow, Status: b.Outcome(), Result: b.Result()}}
	}
	return slices.DeleteFunc(slices.Clone(b.Runs), func(r fsm.WorkflowRun) bool { return r.Reused })
}

// textOf returns the text in which Query.Text is searched: the commit message, and each run-name.
func textOf(b *fsm.Build) string {
	text := b.Commit.Message
	for i := range b.Runs {
		if r := &b.Runs[i]; r.Title != "" && !r.Reused {
			text += "\n" + r.Title
		}
	}
	return text
}

func (q *Query) branchTerm() string { return branchTerm(q.Branch, q.Event == fsm.EventPullRequest) }

// matchesTerms reports whether a build passes Query.Workflow and Query.Branch.
func (q *Query) matchesTerms(b *fsm.Build) bool {
	if q.Workflow != "" && !strings.Contains(termsOf(b), workflowTerm(q.Workflow, q.Status)) {
		return false
	}
	if q.Branch == "" || b.Commit.Branch() == q.Branch {
		return true
	}
	return b.Commit.SourceBranch == q.Branch && strings.Contains(termsOf(b), q.branchTerm())
}

// withTerm returns the positions of the builds that have a term.
func (v *View) withTerm(s *segment, term string) fsm.Bitmap {
	if !mayContain(v.read(s, s.index.Grams), []byte(term)) {
		return nil
	}
	return withSubstring(v.read(s, s.index.Terms), []byte(term), nil)
}

// withBranch returns the positions of the builds that match Query.Branch.
func (v *View) withBranch(s *segment, q *Query) fsm.Bitmap {
	positions := v.withTerm(s, q.branchTerm())
	if refs, _ := s.matchingRefs(&Query{Repo: q.Repo, Ref: "refs/heads/" + q.Branch}); refs != nil {
		for i := range s.index.rows {
			if refs.Has(int(s.index.rows[i].Ref)) {
				positions.Set(i)
			}
		}
	}
	return positions
}

// maxRunBuilds limits the retries that Run visits.
const maxRunBuilds = 200

// Run returns the latest attempt of a run, and its build. It finds no run whose first build is past its retention.
func (v *View) Run(id jobspec.RunID) (latest *fsm.Build, run fsm.WorkflowRun, ok bool) {
	e, ok := v.Lookup(fsm.BuildID(id.Build()))
	if !ok {
		return nil, run, false
	}
	first, ok := v.Build(e)
	if !ok {
		return nil, run, false
	}

	builds := []*fsm.Build{first}
	for i := 0; i < len(builds); i++ {
		for _, r := range ownRuns(builds[i]) {
			if r.ID == id && r.Attempt >= run.Attempt {
				latest, run = builds[i], r
			}
		}
		builds = append(builds, v.Retries(builds[i], maxRunBuilds-len(builds))...)
	}
	return latest, run, latest != nil
}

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
		if !ok || !namesFile(run, q.Workflow) || b.RefState != fsm.RefCurrent || b.Commit.Bundle != "" || b.FromFork() {
			continue
		}

		st.Running = st.Running || !run.Status.Terminal()
		if result, id := v.state.RunResult(b, run); isVerdict(result) {
			st.Build, st.Result = v.buildOr(id, b), result
			break
		}
	}
	return st
}

// namesFile reports whether text selects a run by its file. Several workflows can have the same name.
func namesFile(r fsm.WorkflowRun, text string) bool {
	r.Name = r.File
	return slices.Contains(r.Names(), strings.ToLower(text))
}
