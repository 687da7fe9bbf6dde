package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// wantOutput runs a command against a node. Its output, with single spaces, must contain each of the texts.
func wantOutput(t *testing.T, n *apitest.Node, cmd *cobra.Command, args string, texts ...string) {
	t.Helper()
	var out strings.Builder
	cmd.SetArgs(append(strings.Fields(args), "--addr", n.Public.URL, "--token", n.Auth.Token()))
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	_ = cmd.ExecuteContext(t.Context()) // an error is part of the output
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), text) {
			t.Errorf("%s %s: the output lacks %q:\n%s", cmd.Name(), args, text, &out)
		}
	}
}

func TestInsightsCommands(t *testing.T) {
	now := time.Now()
	w := apitest.New(t, func(c *api.Config) { c.Now = func() time.Time { return now } }, "a")
	n, test := w.Nodes["a"], apitest.Job(w.Build("test"), 1)
	wantOutput(t, n, repoInsights(), "acme/api", "no build of main has passed or failed yet")
	wantOutput(t, n, criticalPathCommand(), "1", "build 1 has no critical path")
	now = now.Add(time.Second)
	w.Assign(test, "a")
	now = now.Add(time.Minute)
	w.Finish(test, fsm.Outcome{Status: fsm.Passed})
	wantOutput(t, n, repoInsights(), "acme/api", "test 100% (1m1s) 1m0s 1m0s 1s 1 0%", "builds of main: 1,")
	wantOutput(t, n, repoInsights(), "acme/api --all-branches --job lint", `no job named "lint" ran in these builds of all branches`)
	wantOutput(t, n, repoInsights(), "acme/api --builds 0", "want 1 to 500")
	wantOutput(t, n, criticalPathCommand(), "1", "1.1 test passed 1s - 1m0s - 1m1s")
}

func TestApprovalsCommand(t *testing.T) {
	w := apitest.New(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	n, manual := w.Nodes["a"], pipeline.When{Manual: true}
	wantOutput(t, n, approvalsCommand(), "", "nothing waits for your approval")
	wantOutput(t, n, approvalsCommand(), "--json", `"approvals": []`)
	id := w.Build()
	w.Assign(apitest.Job(id, 0), "a")
	w.Finish(apitest.Job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{
		{Name: "ship", When: manual}, {Name: "pack", Steps: []pipeline.Step{{Name: "send it", When: manual}}},
	}}})
	w.Assign(apitest.Job(id, 2), "a")
	w.Must(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: w.Ref(apitest.Job(id, 2)), Waiting: []string{"send it"}}})
	w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "fork", Commit: fsm.Commit{
		Repo: "acme/api", SHA: apitest.SHA, Ref: "refs/pull/7/head", Event: fsm.EventPullRequest, Fork: true, NeedsApproval: true,
	}}})
	wantOutput(t, n, approvalsCommand(), "",
		"MESSAGE 1.1 ", "acme/api main 0123456789 ship - 1.2 --step 'send it' ", "pack - 2 ", "commit of a fork")
}
