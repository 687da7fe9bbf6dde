package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/fsm"
)

// TestWebRuns cancels and retries one of two workflows in a browser, and finds its runs and its badge.
func TestWebRuns(t *testing.T) {
	t.Parallel()
	tc := cluster(t, workflowOptions(1))
	r, gate := newWorkflowSuite(t, tc).addRepo(t), filepath.Join(t.TempDir(), "gate")
	r.commitWorkflow("docs.yml", "name: Docs\nrun-name: Publish <b>${{ github.ref_name }}\n"+oneJob("ubuntu-latest", `
- run: until [ -e `+gate+` ]; do sleep 0.02; done; echo "attempt $GITHUB_RUN_ATTEMPT, debug $RUNNER_DEBUG"`))
	id := r.start("name: CI\n" + oneJob("ubuntu-latest", "\n- run: exit 1"))
	awaitRunning(t, r.c, id, "docs/test")

	_, base := newProxy(t, tc.Nodes[0])
	b := newBrowserTab(t)
	b.signIn(base, tc.Nodes[0])
	b.do(chromedp.Navigate(fmt.Sprintf("%s/builds/%d?tab=overview", base, id)))
	awaitRuns := func(ci, docs string) {
		t.Helper()
		b.await(ci+" and "+docs, fmt.Sprintf(
			`[...document.querySelectorAll("#runs .state")].map((e) => e.textContent).join() === "%s,%s"`, ci, docs))
	}
	awaitRuns("failed", "running")
	b.wantAccessible("runs of a build")

	b.follow("#runs button.bad")
	awaitRuns("failed", "canceled")
	awaitEnd(t, r.c, id)

	must(t, os.WriteFile(gate, nil, 0o600))
	b.follow("#runs .run-list > li:last-child form:has([name=debug]) button")
	awaitRuns("failed", "passed")
	r.wantLines(r.finish(id+1, fsm.Failed), "docs/test", "attempt 2, debug 1")

	b.follow("#runs .run-list > li:last-child a.to")
	if got := b.text(".builds .outcome, .builds a.to"); !slices.Equal(got, []string{"passed", "Publish <b>main", "canceled", "Publish <b>main"}) {
		t.Errorf("the list of the workflow shows %q", got)
	}
	b.do(runScript(`document.querySelector(".workflow-badge summary").click()`)) // a pointer would hide the focus
	b.wantAccessible("runs of a workflow")

	b.do(chromedp.Navigate(eval[string](b, `document.querySelector("#badge-url").value`)))
	if got := eval[string](b, `document.querySelector("title").textContent`); got != "Docs: passed" {
		t.Errorf("the badge shows %q", got)
	}
}
