package runner

import (
	"context"
	"slices"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// stagingCheckout records the ref and the commit of the last checkout.
type stagingCheckout struct {
	*fakeCheckout
	ref string
	sha string
}

// branch is the history of the remote's branch. The commit "unmerged" follows all of it.
var branch = []string{commit().SHA, "bump", "second bump", "head"}

func (*stagingCheckout) Ensure(context.Context, fsm.Commit) error { return nil }

func (*stagingCheckout) RefHead(context.Context, fsm.Commit, fsm.BuildID) (string, error) {
	return "head", nil
}

func (*stagingCheckout) IsAncestor(_ context.Context, c fsm.Commit, head string) (bool, error) {
	i := slices.Index(branch, c.SHA)
	return i >= 0 && slices.Contains(branch[i:], head) || head == "unmerged", nil
}

func (s *stagingCheckout) Stage(_ context.Context, c fsm.Commit, want jobspec.Checkout, _ string, _ func(error)) (fsm.Commit, error) {
	s.ref = want.Ref
	s.sha = c.SHA
	if want.Ref != "" {
		c.SHA = "head"
	}
	return c, nil
}

func TestNodeStagesTheOwnRefByItsRule(t *testing.T) {
	own, other := jobspec.Checkout{Ref: "main", OwnRef: true}, jobspec.Checkout{Ref: "pages"}
	for name, tt := range map[string]struct {
		step jobspec.Checkout
		rule jobspec.RefRule
		want string
	}{
		"push":                      {own, jobspec.RefRule{}, "main"},
		"rollback":                  {own, jobspec.RefRule{Fixed: true}, ""},
		"rollback, other branch":    {other, jobspec.RefRule{Fixed: true}, "pages"},
		"deployment":                {own, jobspec.RefRule{Guarded: true}, "main"},
		"deployment without needs":  {own, jobspec.RefRule{Guarded: true, Standalone: true}, ""},
		"deployment after a commit": {own, jobspec.RefRule{Guarded: true, Commits: []string{"c"}}, "main"},
	} {
		work := link.Work{
			Commit: commit(), Workflow: &jobspec.Assignment{OwnRef: tt.rule},
			Spec: &pipeline.Job{Workflow: &jobspec.Spec{Checkouts: []jobspec.Checkout{tt.step}}},
		}

		git := &stagingCheckout{ref: "not staged"}
		r := &Runner{cfg: Config{Checkout: git}, archives: &archiveTransfer{}}
		task := executor.Task{Work: work, Workspace: t.TempDir()}
		err := r.stageCheckouts(&attempt{work: work, prepCtx: t.Context()}, task, work.Commit, &systemLog{})
		if err != nil || git.ref != tt.want {
			t.Errorf("%s: the node staged %q, error %v; want %q", name, git.ref, err, tt.want)
		}
	}
}

func TestRollbackStagesTheCommitOfItsRule(t *testing.T) {
	for want, rule := range map[string]jobspec.RefRule{
		"second bump": {Fixed: true, Commits: []string{"second bump", "of another branch", "bump", "unmerged"}},
		"unmerged":    {Fixed: true, Earlier: "unmerged", Commits: []string{"of another branch"}},
		"bump":        {Fixed: true, Earlier: "bump", Commits: []string{"of another branch", "unmerged"}},
		"head":        {Fixed: true, Earlier: "bump", Commits: []string{"head"}},
	} {
		work := link.Work{
			Commit: commit(), Workflow: &jobspec.Assignment{OwnRef: rule},
			Spec: &pipeline.Job{Workflow: &jobspec.Spec{Checkouts: []jobspec.Checkout{{Ref: "main", OwnRef: true}}}},
		}

		git := &stagingCheckout{}
		r := &Runner{cfg: Config{Checkout: git}, archives: &archiveTransfer{}}
		err := r.stageCheckouts(&attempt{work: work, prepCtx: t.Context()}, executor.Task{Work: work, Workspace: t.TempDir()}, work.Commit, &systemLog{})
		if err != nil || git.sha != want {
			t.Errorf("the node staged %q, error %v; want %q", git.sha, err, want)
		}
	}
}
