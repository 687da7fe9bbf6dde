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

// TestPageOutlivesItsNode kills the node that serves a page while it is watched: a log goes
// on with no line missing and none twice. The page of builds goes on from one that is frozen.
func TestPageOutlivesItsNode(t *testing.T) {
	t.Parallel()
	l := cluster(t, testcluster.Options{})
	serves, leads := follower(t, l), leader(t, l)
	b := newTab(t)
	b.signIn(serves.API, serves)
	c, err := leads.Client()
	must(t, err)
	r, dir := repository(t), t.TempDir()
	made := trigger(t, c, r, commit(t, r, strings.ReplaceAll(small+`
labels: {node: `+leads.Name+`}
steps:
  - name: count
    command: |
      seq -f 'before-%g' 500
      while [ ! -e DIR/killed ]; do seq -f 'meanwhile-%g' 20; sleep 0.05; done
      seq -f 'after-%g' 500
`, "DIR", dir)))
	runs := running(t, c, made.ID, "build")
	b.do(chromedp.Navigate(serves.API+"/jobs/"+runs.ID.String()+"/log"), chromedp.WaitVisible("#lines"))
	b.until("lines that come", `document.querySelector("#lines").textContent.includes("meanwhile-20")`)
	must(t, serves.Kill())
	b.until("the page to say so", `document.querySelector("#elsewhere a") !== null && document.querySelector("#link").textContent === "live"`)
	must(t, os.WriteFile(filepath.Join(dir, "killed"), nil, 0o600))
	b.until("the end of the log", `document.querySelector("#lines").dataset.ended !== undefined && document.querySelector("#state .passed") !== null`)
	wantStatus(t, ended(t, c, made.ID), fsm.Passed)
	want := strings.Split(strings.TrimSuffix(wholeLog(t, c, runs.ID), "\n"), "\n")
	got := eval[[]string](b, `[...document.querySelectorAll("#lines .chunk p")].map((p) => [...p.childNodes].slice(1).map((n) => n.textContent).join(""))`)
	if !slices.Equal(got, want) {
		t.Errorf("the page has %d lines, the log %d", len(got), len(want))
	}

	must(t, serves.Start(deadline(t, patience)))
	b.do(chromedp.Navigate(serves.API+"/"), chromedp.WaitVisible("ol.builds"))
	ended(t, c, trigger(t, c, r, commit(t, r, small+"steps: [{command: echo live}]\n")).ID)
	b.until("the page to be live", `document.querySelectorAll("ol.builds li").length === 2`)
	ended(t, c, trigger(t, c, r, commit(t, r, small+"steps: [{command: echo again}]\n")).ID)
	b.until("the page to know other nodes", `document.querySelector("meta[name=narwhal-nodes]") !== null && document.querySelectorAll("ol.builds li").length === 3`)
	must(t, serves.Signal(syscall.SIGSTOP)) // it closes nothing, as one without power
	next := trigger(t, c, r, commit(t, r, small+"steps: [{command: sleep 600}]\n"))
	b.until("a build that is new", `document.querySelector("ol.builds li:first-child .running") !== null && document.querySelectorAll("ol.builds li").length === 4`)
	if eval[int](b, `[...document.querySelectorAll("form[method=post]")].filter((f) => f.checkVisibility()).length`) != 0 {
		t.Error("the page has buttons that lead to the node that is away")
	}
	_, err = c.CancelBuild(deadline(t, patience), next.ID)
	must(t, err)
	b.until("its end", `document.querySelector("ol.builds li:first-child .canceled") !== null`)
	must(t, serves.Signal(syscall.SIGCONT))
	b.wantNoProblems()
}

// TestLogPageGoesOnWithTheJob kills the leader and then the node that runs a job, while its
// log is watched at the third: the page shows what comes, and the next attempt, and nobody
// has to load it anew.
func TestLogPageGoesOnWithTheJob(t *testing.T) {
	t.Parallel()
	l := cluster(t, testcluster.Options{Args: quick})
	leads, serves := leader(t, l), follower(t, l)
	c, r, dir := nodeClient(t, serves), repository(t), t.TempDir()
	for _, n := range []*testcluster.Node{leads, serves} {
		_, err := c.Drain(deadline(t, patience), string(n.ID))
		must(t, err)
	}
	made := trigger(t, c, r, commit(t, r, strings.ReplaceAll(small+`
steps:
  - command: |
      echo "this is attempt $NARWHAL_ATTEMPT"
      while [ ! -e DIR/led ]; do sleep 0.05; done
      echo another "leads" # the quotes keep the echoed command from matching
      while [ ! -e DIR/go ]; do sleep 0.05; done
`, "DIR", dir)))
	job := running(t, c, made.ID, "build")
	for _, n := range []*testcluster.Node{leads, serves} {
		_, err := c.Resume(deadline(t, patience), string(n.ID))
		must(t, err)
	}
	b := newTab(t)
	b.signIn(serves.API, serves)
	b.do(chromedp.Navigate(serves.API+"/jobs/"+job.ID.String()+"/log"), chromedp.WaitVisible("#lines"))
	b.until("the first attempt", `document.querySelector("#lines").textContent.includes("this is attempt 1")`)

	must(t, leads.Kill())
	another(t, l, leads)
	must(t, os.WriteFile(filepath.Join(dir, "led"), nil, 0o600))
	b.until("what comes under another leader", `document.querySelector("#lines").textContent.includes("another leads")`)
	must(t, leads.Start(deadline(t, patience)))
	settle(t, l)

	must(t, nodeOf(t, l, job.Node).Kill())
	b.until("the second attempt", `document.querySelector("#lines").textContent.includes("this is attempt 2")`)
	must(t, os.WriteFile(filepath.Join(dir, "go"), nil, 0o600))
	b.until("its end", `document.querySelector("#lines").dataset.ended !== undefined && document.querySelector("#state .passed") !== null`)
}
