package planner

import (
	"context"
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// historyCheckout knows a commit with the parent "parent" and the descendant "descendant".
type historyCheckout struct {
	*fakeCheckout
	compared []string
}

func (*historyCheckout) History(context.Context, fsm.Commit) (*fsm.CommitHistory, error) {
	return &fsm.CommitHistory{Log: []fsm.LoggedCommit{{SHA: "commit"}, {SHA: "parent"}}}, nil
}

func (c *historyCheckout) IsAncestor(_ context.Context, _ fsm.Commit, head string) (bool, error) {
	c.compared = append(c.compared, head)
	return head == "descendant", nil
}

func TestPlanComparesOnlyWithItsOwnEnvironments(t *testing.T) {
	git := &historyCheckout{}
	planner := New(Config{Checkout: git}, Job{Logf: t.Logf, Work: &link.Work{Deployed: map[string]string{
		"behind": "parent", "ahead": "descendant", "aside": "unrelated", "empty": "", "skipped": "other",
	}}})
	p := &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "test"}, {Environment: "skipped", Skip: "not a tag"}}}
	if h, err := planner.commitHistory(t.Context(), p); h != nil || err != nil {
		t.Errorf("a plan that cannot deploy has the history %v, %v", h, err)
	}
	for _, name := range []string{"behind", "ahead", "aside", "empty"} {
		p.Jobs = append(p.Jobs, pipeline.Job{Environment: name})
	}
	h, err := planner.commitHistory(t.Context(), p)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(h.Descendants, []string{"descendant"}) || !slices.Equal(git.compared, []string{"descendant", "unrelated"}) {
		t.Errorf("descendants %v, after comparing with %v", h.Descendants, git.compared)
	}
}

func TestSkippedPushWithoutAWebhookHasAHistory(t *testing.T) {
	for _, tt := range []struct {
		message, sent string
		want          bool
	}{
		{message: "Raise the version [skip ci]", want: true},
		{message: "Raise the version [skip ci]", sent: "Raise the version [skip ci]"},
		{message: "Add a page"},
	} {
		c := commit()
		c.Message = tt.sent
		git := &mergedRemote{fakeRemote: fakeRemote{message: tt.message}}

		h, err := New(Config{Checkout: git}, Job{Work: &link.Work{Commit: c}}).commitHistory(t.Context(), new(pipeline.Pipeline))
		if err != nil || (h != nil) != tt.want {
			t.Errorf("%+v: got %v, %v", tt, h, err)
		}
	}
}
