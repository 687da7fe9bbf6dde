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
