package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

func TestRepoExplainsAFailureThatALaterPushSkips(t *testing.T) {
	w := apitest.New(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{
		Name: "acme/api", CloneURL: "https://forge.test/acme/api.git", DefaultBranch: "main", By: "ann",
	}})

	push := func(status fsm.Status, jobs ...pipeline.Job) string {
		c := fsm.Commit{Repo: "acme/api", SHA: fmt.Sprintf("%040d", w.Index), Ref: "refs/heads/main", Event: fsm.EventPush}
		id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}).Build
		plan, first := apitest.Job(id, 0), apitest.Job(id, 1)
		w.Assign(plan, "a")
		w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: jobs}, Ref: &fsm.RefCheck{Head: c.SHA}})

		w.Assign(first, "a")
		w.Finish(first, fsm.Outcome{Status: status})

		var out strings.Builder
		cmd, n := repoCommand(), w.Nodes["a"]
		cmd.SetArgs([]string{c.Repo, "--addr", n.Public.URL, "--token", n.Auth.Token()})
		cmd.SetOut(&out)
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}

	test, skipped := pipeline.Job{Name: "test"}, pipeline.Job{Name: "test", Skip: "if"}
	if out := push(fsm.Failed, test); strings.Contains(out, "stays red") {
		t.Errorf("a hint after the failure:\n%s", out)
	}

	out := push(fsm.Passed, pipeline.Job{Name: "lint"}, skipped)
	if !strings.Contains(out, "stays red until the failed jobs of build 1 ") || !strings.Contains(out, "narwhal retry 1 --failed") {
		t.Errorf("no hint after a skip:\n%s", out)
	}

	if out := push(fsm.Passed, test); strings.Contains(out, "stays red") {
		t.Errorf("a hint after a pass:\n%s", out)
	}
}
