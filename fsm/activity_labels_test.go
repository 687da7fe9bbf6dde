package fsm

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
)

func TestChangedLabelIsInferred(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.planAsking(request(EventPullRequest, pullRef, func(add *AddBuild) {
		add.Commit.PullRequest = 1
		add.Commit.Action = activity.Opened
		add.Commit.Labels = []string{"bug"}
	}), "pull_request", runsTests)

	for _, step := range []struct{ sent, labels, want string }{
		{activity.Labeled, "bug", "labeled bug"}, // it was opened with the label
		{activity.Labeled, "bug preview", "labeled preview"},
		{activity.Labeled, "bug preview", "ignored"}, // the labels were replaced by the same
		{activity.Labeled, "preview", "unlabeled bug"},
		{activity.Unlabeled, "", "unlabeled preview"},
		{activity.Labeled, "preview", "labeled preview"},
		{activity.Edited, "preview docs", "edited "}, // it has overtaken the next one
		{activity.Labeled, "preview docs", "labeled docs"},
	} {
		withLabels := func(c *Commit) {
			c.Forge = string(KindGitea)
			c.Labels = strings.Fields(step.labels)
		}
		add := env.activityOf(EventPullRequest, step.sent, withLabels)
		if step.want == "ignored" {
			env.want(activity.ErrIgnored, add)
			continue
		}

		b, _ := env.Build(env.must(add).Build)
		if got := b.Commit.Action + " " + b.Commit.Activity.Subject(); got != step.want {
			t.Errorf("with the labels %q: got %q, want %q", step.labels, got, step.want)
		}
	}
}
