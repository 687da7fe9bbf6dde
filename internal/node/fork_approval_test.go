package node_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// pullRequest sends the webhook for a push to pull request 7, which is from a fork.
func (f *forge) pullRequest(t *testing.T, to *testnode.Node, before, after string) fsm.BuildID {
	t.Helper()
	return f.send(t, to, "pull_request", after, map[string]any{
		"action": "synchronize", "number": 7, "before": before, "after": after,
		"repository": map[string]string{"full_name": f.repo.Name, "clone_url": f.url + "/" + f.repo.Name + ".git"},
		"pull_request": map[string]any{
			"number": 7, "title": "a change", "state": "open",
			"head": map[string]any{"sha": after, "ref": "topic", "repo": map[string]string{"full_name": "outsider/api"}},
			"base": map[string]any{"sha": before, "ref": "main", "repo": map[string]string{"full_name": f.repo.Name}},
		},
	})
}

// TestForkApprovalAndReservedNode sends a fork's commits and a push to a cluster whose node n3 is reserved for the
// repository.
func TestForkApprovalAndReservedNode(t *testing.T) {
	needs.Time(t)
	c, f := startWithForge(t)
	client := c.Client(t)
	testnode.Await(t, "the state version to allow approvals", func(ctx context.Context) (bool, error) {
		err := client.ChangeSettings(ctx, "", api.SettingChanges{Set: map[string]string{"build-forks": "approve"}})
		return err == nil, err
	})
	reserved := c.Nodes[2]
	reserved.Stop(t)
	reserved.Config.Worker.ReservedFor = []string{"acme/api"}
	reserved.Start(t)

	marker := filepath.Join(t.TempDir(), "ran")
	base := commit(t, f.repo, "labels: {node: n3}\nsteps: [{command: 'true'}]")
	first := commit(t, f.repo, "steps: [{command: touch "+marker+"}]")
	second := commit(t, f.repo, "jobs:\n  test: {steps: [{command: touch "+marker+"}]}\n"+
		"  steal: {labels: {node: n3}, steps: [{command: 'true'}]}")
	replaced := f.pullRequest(t, c.Nodes[0], base, first)
	held := f.pullRequest(t, c.Nodes[1], first, second)
	if b := waitBuild(t, client, replaced); b.Cause != fsm.CauseReplaced || len(b.Jobs[0].Attempts) > 0 {
		t.Errorf("want the first commit to be replaced without an attempt, got %s", describe(b))
	}
	wantStatus(t, waitBuild(t, client, f.push(t, c.Nodes[0], "push", "", base)), fsm.Passed)
	why, err := client.Why(testnode.Context(t), fsm.JobID{Build: held})
	must(t, err)
	if _, err := os.Stat(marker); err == nil || why.Reasons[0].Code != fsm.ReasonHeld {
		t.Fatalf("the fork ran before its approval: %+v", why)
	}

	_, err = client.Approve(testnode.Context(t), fsm.JobID{Build: held})
	must(t, err)
	testnode.Await(t, "the approved commit to run", func(context.Context) (bool, error) {
		_, err := os.Stat(marker)
		return err == nil, err
	})
	why, err = client.Why(testnode.Context(t), fsm.JobID{Build: held, Seq: 2})
	must(t, err)
	if !slices.ContainsFunc(why.Reasons, func(r fsm.Reason) bool { return r.Code == fsm.ReasonReservedFor }) {
		t.Errorf("want the reservation to keep the fork off n3, got %+v", why)
	}
}
