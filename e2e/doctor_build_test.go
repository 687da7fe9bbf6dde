package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestDoctorBuild runs `narwhal doctor --build` on two Docker nodes, a process node and a witness.
func TestDoctorBuild(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "debian")
	tc, _ := dockerCluster(t, testcluster.Options{Nodes: 2, Args: []string{"--pull", "never", "--cpu", "1"}})
	for _, flags := range [][]string{{"--executor", "process"}, {"--voter-only"}} {
		_, err := tc.Add(deadline(t, waitTimeout), flags...)
		must(t, err)
	}
	settle(t, tc)
	c, busy := anyNode(t, tc), tc.Nodes[1]
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a webhook was sent") }))
	defer receiver.Close()
	_, err := c.SetWebhook(t.Context(), "all", api.NewWebhook{URL: receiver.URL})
	must(t, err)
	const ok, warning, failure = api.CheckOK, api.CheckWarning, api.CheckFailure

	wantBuildResults(t, tc, []string{"--image", debianImage}, ok, ok, ok, ok)
	findings := wantBuildResults(t, tc, []string{"--image", "narwhal/missing:test"}, failure, failure, ok, ok)
	_, logs, _ := strings.Cut(findings[0].Fix, "see `narwhal ")
	if _, err := runNarwhal(t, tc.Nodes[0], "", strings.Fields(strings.TrimSuffix(logs, "`"))...); err != nil ||
		!strings.Contains(findings[0].Message, "narwhal/missing:test") {
		t.Errorf("finding %+v; its log command: %v", findings[0], err)
	}
	must(t, c.SetSetting(t.Context(), "", "default-image", busyboxImage))
	wantBuildResults(t, tc, nil, ok, ok, ok, ok)
	if keep, err := c.Setting(t.Context(), fsm.DoctorRepo, "keep-builds"); err != nil || !keep.Own {
		t.Errorf("keep-builds of the test builds = %+v, %v", keep, err)
	}
	must(t, c.RemoveWebhook(t.Context(), "all"))

	r := repository(t)
	blocker := trigger(t, c, r, commit(t, r, "{labels: {node: "+busy.Name+"}, steps: [{command: sleep 3600}]}"))
	awaitRunning(t, c, blocker.ID, "build")
	for _, n := range []*testcluster.Node{tc.Nodes[0], tc.Nodes[2]} {
		_, err = c.Drain(t.Context(), n.Name)
		must(t, err)
	}
	wantBuildResults(t, tc, []string{"--timeout", "10s"}, warning, warning, warning, ok)
	wantStatus(t, awaitEnd(t, c, blocker.ID+1), fsm.Canceled)

	killed := startDoctorBuild(t, tc, blocker.ID+2)
	must(t, killed.Process.Kill())
	_ = killed.Wait() // its error is the signal
	interrupted := startDoctorBuild(t, tc, blocker.ID+3)
	wantStatus(t, awaitEnd(t, c, blocker.ID+2), fsm.Canceled)
	must(t, interrupted.Process.Signal(os.Interrupt))
	if err := interrupted.Wait(); interrupted.ProcessState.ExitCode() != 130 {
		t.Errorf("after Ctrl-C: %v, want exit status 130", err)
	}
	wantStatus(t, awaitEnd(t, c, blocker.ID+3), fsm.Canceled)
	_, err = c.CancelBuild(t.Context(), blocker.ID)
	must(t, err)
	awaitEnd(t, c, blocker.ID)
}

// wantBuildResults runs `narwhal doctor --build` and checks the result of each node. It returns their findings.
func wantBuildResults(t *testing.T, tc *testcluster.Cluster, flags []string, want ...api.CheckResult) []api.Finding {
	t.Helper()
	out, stderr, code := cli(t, nil, append([]string{"doctor", "--build", "--json", "--data-dir", tc.Nodes[0].Dir}, flags...)...)
	var checks api.HealthChecks
	if err := json.Unmarshal([]byte(out), &checks); err != nil {
		t.Fatalf("doctor %q: exit status %d: %s%s", flags, code, out, stderr)
	}
	findings := slices.DeleteFunc(checks.Findings, func(f api.Finding) bool { return f.Check != "build" })
	if !slices.EqualFunc(findings, want, func(f api.Finding, want api.CheckResult) bool { return f.Result == want }) ||
		code == 0 && slices.Contains(want, api.CheckFailure) {
		t.Fatalf("doctor %q: exit status %d and %+v, want %v\n%s", flags, code, findings, want, stderr)
	}
	return findings
}

// startDoctorBuild starts `narwhal doctor --build`, and waits until the build with the given number is planned.
func startDoctorBuild(t *testing.T, tc *testcluster.Cluster, id fsm.BuildID) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), binary, "doctor", "--build", "--data-dir", tc.Nodes[0].Dir)
	cmd.Dir, cmd.Env = t.TempDir(), []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}
	must(t, cmd.Start())
	await(t, fmt.Sprintf("build %d to be planned", id), func(ctx context.Context) (bool, error) {
		b, err := anyNode(t, tc).Build(ctx, id)
		return len(b.Jobs) > 1, err
	})
	return cmd
}
