package node_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// connectApp connects the forge as its App, and returns the warnings about the App's webhook.
func (fx *connectFixture) connectApp(t *testing.T) (webhookURL string, warnings []string) {
	t.Helper()
	result := fx.connect(t, api.NewConnection{AppID: fx.App.ID, Token: fx.App.Key()})
	return result.WebhookURL + "-app", slices.DeleteFunc(result.Warnings, func(w string) bool { return !strings.Contains(w, "App") })
}

// awaitChecks waits until all check runs of a commit are completed, and that of the build is of the given one.
func (fx *connectFixture) awaitChecks(t *testing.T, b api.Build) (runs map[string]forgetest.CheckRun) {
	t.Helper()
	testnode.Await(t, "the check runs are completed", func(context.Context) (bool, error) {
		runs = fx.LatestCheckRuns(b.SHA)
		for _, run := range runs {
			if run.Status != "completed" || !strings.Contains(run.DetailsURL+"#", fmt.Sprint("/builds/", b.ID, "#")) {
				return false, nil
			}
		}
		return len(runs) == len(b.Jobs), nil // the build has a check run, and its plan job has none
	})
	return runs
}

func (fx *connectFixture) testCheckRuns(t *testing.T) {
	fx.SetAppPermission("checks", "write")
	url, warnings := fx.connectApp(t)
	if len(warnings) != 1 || !strings.Contains(warnings[0], url) {
		t.Errorf("without the App's webhook: warnings %q", warnings)
	}
	fx.App.WebhookURL = url
	if got := fx.Rerequest(t, "otter", forgetest.CheckRun{Project: fx.api}); got.Code != http.StatusUnauthorized {
		t.Errorf("before the secret is set: %+v", got)
	}
	if _, warnings = fx.connectApp(t); len(warnings) > 0 {
		t.Errorf("with the App's webhook: warnings %q", warnings)
	}
	fx.add(t)

	gate := filepath.Join(t.TempDir(), "open") // a retry waits for it, so that all events arrive while it runs
	must(t, os.WriteFile(gate, nil, 0o600))
	wait := "until [ -e " + gate + " ]; do sleep 0.05; done; "
	first := fx.pullRequest(t, 1, `jobs:
  vet: {steps: [{command: '`+wait+`echo "::error file=a.go,line=3::unused"; echo "# Report" >> "$NARWHAL_SUMMARY"; exit 1'}]}
  test: {steps: [{command: '`+wait+`exit 1'}]}
  docs: {steps: [{command: 'true'}]}
`)
	const name = "narwhal/pull_request"
	runs := fx.awaitChecks(t, first)
	vet := runs[name+"/vet"]
	want := forgetest.Annotation{Path: "a.go", Line: 3, EndLine: 3, Level: "failure", Message: "unused"}
	if vet.Conclusion != "failure" || !slices.Equal(vet.Output.Annotations, []forgetest.Annotation{want}) ||
		!strings.HasSuffix(vet.Output.Summary, "# Report") {
		t.Errorf("check run of vet: %+v", vet)
	}

	wantRetry := func(step string, of api.Build, rerun ...string) api.Build {
		t.Helper()
		b := waitBuild(t, fx.c, slices.Max(buildIDs(t, fx.c)))
		var ran []string
		for _, j := range b.Jobs[1:] {
			if j.TakenFrom == nil {
				ran = append(ran, j.Name)
			}
		}
		if b.ID != of.ID+1 || b.RetryOf != of.ID || !slices.Equal(ran, rerun) {
			t.Fatalf("%s: build %d retries %d and runs %q; want one retry of %d that runs %q", step, b.ID, b.RetryOf, ran, of.ID, rerun)
		}
		return b
	}
	fx.Rerequest(t, forgetest.AppLogin, runs[name+"/docs"])
	fx.Rerequest(t, "otter", vet)
	second := wantRetry("one check", first, "vet")
	audit, err := fx.c.Audit(testnode.Context(t), 0, 20)
	audit.Deeds = slices.DeleteFunc(audit.Deeds, func(e fsm.AuditEvent) bool { return e.Build == 0 }) // such as catch-up's
	if err != nil || len(audit.Deeds) == 0 || audit.Deeds[0].By != "github:otter" {
		t.Errorf("audit log: %+v, %v", audit, err)
	}
	fx.Rerequest(t, "otter", vet)
	wantRetry("a redelivery", first, "vet")

	runs = fx.awaitChecks(t, second)
	must(t, os.Remove(gate))
	var events sync.WaitGroup
	for _, job := range []string{"", "/vet", "/test"} {
		events.Go(func() { fx.Rerequest(t, "otter", runs[name+job]) })
	}
	events.Wait()
	must(t, os.WriteFile(gate, nil, 0o600))
	third := wantRetry("the failed checks", second, "vet", "test")

	fx.Rerequest(t, "otter", forgetest.CheckRun{Project: fx.api, SHA: first.SHA})
	wantStatus(t, wantRetry("all checks", third, "vet", "test", "docs"), fsm.Failed)
}
