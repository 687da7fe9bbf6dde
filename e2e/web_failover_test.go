package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestPageFailover kills the node that serves an open log page. The log must continue from another node, with no
// line missing or repeated. The builds page must fail over in the same way when its node is frozen.
func TestPageFailover(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{})
	server, leaderNode := follower(t, tc), leader(t, tc)
	b := newBrowserTab(t)
	b.signIn(server.API, server)
	c, err := leaderNode.Client()
	must(t, err)
	r, dir := repository(t), t.TempDir()
	created := trigger(t, c, r, commit(t, r, strings.ReplaceAll(smallJob+`
labels: {node: `+leaderNode.Name+`}
steps:
  - name: count
    command: |
      seq -f 'before-%g' 500
      while [ ! -e DIR/open ]; do sleep 0.05; done # the page must start with all lines
      while [ ! -e DIR/killed ]; do seq -f 'meanwhile-%g' 20; sleep 0.05; done
      seq -f 'after-%g' 500
`, "DIR", dir)))
	j := awaitRunning(t, c, created.ID, "build")
	b.do(chromedp.Navigate(server.API+"/jobs/"+j.ID.String()+"/log"), chromedp.WaitVisible("#lines"))
	must(t, os.WriteFile(filepath.Join(dir, "open"), nil, 0o600))
	b.await("new lines", `document.querySelector("#lines").textContent.includes("meanwhile-20")`)
	must(t, server.Kill())
	b.await("the page to report the failover",
		`document.querySelector("#elsewhere a") !== null && document.querySelector("#link").textContent === "live"`)
	must(t, os.WriteFile(filepath.Join(dir, "killed"), nil, 0o600))
	b.await("the end of the log", `document.querySelector("#lines").dataset.ended !== undefined && document.querySelector("#state .passed") !== null`)
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Passed)
	want := strings.Split(strings.TrimSuffix(rawLog(t, c, j.ID), "\n"), "\n")
	got := eval[[]string](b, `[...document.querySelectorAll("#lines .chunk p")].map((p) => [...p.childNodes].slice(1).map((n) => n.textContent).join(""))`)
	if !slices.Equal(got, want) {
		t.Errorf("the page has %d lines, the log %d", len(got), len(want))
	}

	must(t, server.Start(deadline(t, waitTimeout)))
	b.do(chromedp.Navigate(server.API+"/"), chromedp.WaitVisible("ol.builds"))
	awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: echo live}]\n")).ID)
	b.await("the page to be live", `document.querySelectorAll("ol.builds li").length === 2`)
	awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: echo again}]\n")).ID)
	b.await("the page to learn about other nodes",
		`document.querySelector("meta[name=narwhal-nodes]") !== null && document.querySelectorAll("ol.builds li").length === 3`)
	must(t, server.Signal(syscall.SIGSTOP)) // connections stay open, as after a power failure
	next := trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: sleep 600}]\n"))
	b.await("the new build", `document.querySelector("ol.builds li:first-child .running") !== null && document.querySelectorAll("ol.builds li").length === 4`)
	if eval[int](b, `[...document.querySelectorAll("form[method=post]")].filter((f) => f.checkVisibility()).length`) != 0 {
		t.Error("the page shows buttons that post to the unreachable node")
	}
	_, err = c.CancelBuild(deadline(t, waitTimeout), next.ID)
	must(t, err)
	b.await("the build to be canceled", `document.querySelector("ol.builds li:first-child .canceled") !== null`)
	must(t, server.Signal(syscall.SIGCONT))
	b.wantNoProblems()
}

// TestLogPageFollowsRetries watches a log on one node, and kills first the leader and then the job's node. The page
// must show new lines and the next attempt without a reload.
func TestLogPageFollowsRetries(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags})
	leaderNode, server := leader(t, tc), follower(t, tc)
	c, r, dir := nodeClient(t, server), repository(t), t.TempDir()
	for _, n := range []*testcluster.Node{leaderNode, server} {
		_, err := c.Drain(deadline(t, waitTimeout), string(n.ID))
		must(t, err)
	}
	created := trigger(t, c, r, commit(t, r, strings.ReplaceAll(smallJob+`
steps:
  - command: |
      echo "this is attempt $NARWHAL_ATTEMPT"
      while [ ! -e DIR/led ]; do sleep 0.05; done
      echo another "leads" # the quotes keep the echoed command from matching
      while [ ! -e DIR/go ]; do sleep 0.05; done
`, "DIR", dir)))
	job := awaitRunning(t, c, created.ID, "build")
	for _, n := range []*testcluster.Node{leaderNode, server} {
		_, err := c.Resume(deadline(t, waitTimeout), string(n.ID))
		must(t, err)
	}
	b := newBrowserTab(t)
	b.signIn(server.API, server)
	b.do(chromedp.Navigate(server.API+"/jobs/"+job.ID.String()+"/log"), chromedp.WaitVisible("#lines"))
	b.await("the first attempt", `document.querySelector("#lines").textContent.includes("this is attempt 1")`)

	must(t, leaderNode.Kill())
	awaitNewLeader(t, tc, leaderNode)
	must(t, os.WriteFile(filepath.Join(dir, "led"), nil, 0o600))
	b.await("new lines under the new leader", `document.querySelector("#lines").textContent.includes("another leads")`)
	must(t, leaderNode.Start(deadline(t, waitTimeout)))
	settle(t, tc)

	must(t, nodeByID(t, tc, job.Node).Kill())
	b.await("the second attempt", `document.querySelector("#lines").textContent.includes("this is attempt 2")`)
	must(t, os.WriteFile(filepath.Join(dir, "go"), nil, 0o600))
	b.await("the job to pass", `document.querySelector("#lines").dataset.ended !== undefined && document.querySelector("#state .passed") !== null`)
}
