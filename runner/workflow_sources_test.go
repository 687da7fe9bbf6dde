package runner

import (
	"context"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// stagingCheckout records the ref of the last checkout.
type stagingCheckout struct {
	*fakeCheckout
	ref string
}

func (s *stagingCheckout) Stage(_ context.Context, c fsm.Commit, want jobspec.Checkout, _ string, _ func(error)) (fsm.Commit, error) {
	s.ref = want.Ref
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
		"deployment, later build":   {own, jobspec.RefRule{Guarded: true, Later: []string{"head"}}, ""},
		"deployment after a commit": {own, jobspec.RefRule{Guarded: true, Commits: []string{"c"}}, "main"},
	} {
		work := link.Work{
			Commit: commit(), Workflow: &jobspec.Assignment{OwnRef: tt.rule},
			Spec: &pipeline.Job{Workflow: &jobspec.Spec{Checkouts: []jobspec.Checkout{tt.step}}},
		}

		git := &stagingCheckout{ref: "not staged"}
		r := &Runner{cfg: Config{Checkout: git}}
		err := r.stageCheckouts(&attempt{work: work, prepCtx: t.Context()}, work.Commit, t.TempDir(), &systemLog{})
		if err != nil || git.ref != tt.want {
			t.Errorf("%s: the node staged %q, error %v; want %q", name, git.ref, err, tt.want)
		}
	}
}
