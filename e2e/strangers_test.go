package e2e

import (
	"encoding/json"
	"fmt"
	"html"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestStrangers has people who may not sign in reach for the browser of somebody who has: by
// all that they may write into a commit, and from pages of their own.
func TestStrangers(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(file, []byte(secret+"\n"), 0o600))
	// Where other sites are too: a browser sends them the same cookies then.
	l := cluster(t, testcluster.Options{Host: "127.0.0.1", Args: []string{"--webhook-secret-file", file}})
	n := follower(t, l)
	b := newTab(t)
	t.Run("sign-in code", b.with(func(t *testing.T) { codeIsSpent(t, b, n) }))
	w := paint(t, n)
	t.Run("markup", b.with(func(t *testing.T) { markup(t, b, n, w) }))
	t.Run("without JavaScript", b.with(func(t *testing.T) { withoutScripts(t, b, n, w) }))
	b.wantNoProblems()
	t.Run("another site", b.with(func(t *testing.T) { anotherSite(t, b, n, w) }))
}

// wall is what a stranger has written on.
type wall struct {
	c           *client.Client
	repo        string
	runs, wrong fsm.BuildID // a build with a job that runs on, and one whose file is wrong
	job         fsm.JobID   // the one that runs on
	over        fsm.JobID   // one that has ended, with tests and artifacts
	sign        string      // a file: the job that runs on prints once it is there
}

// daub is markup that would run a script in a page that took it for its own.
func daub(where string) string { return `"'><img src=x onerror=pwned=1 alt=` + where + `>` }

// daubedBranch has no spaces, for git.
const daubedBranch = `"'><svg/id="branch"/onload=pwned=1>`

// paint builds commits that have markup wherever their authors may write.
func paint(t *testing.T, n *testcluster.Node) wall {
	t.Helper()
	w := wall{c: nodeClient(t, n), repo: "walls/painted", sign: filepath.Join(t.TempDir(), "sign")}
	r, err := testcluster.NewRepository(filepath.Join(t.TempDir(), "repository"), w.repo)
	must(t, err)
	_, err = r.Git("checkout", "--quiet", "-b", daubedBranch) // only a commit on the branch sets its schedules
	must(t, err)
	build := func(files map[string]string) fsm.BuildID {
		sha, err := r.Commit("paint", files)
		must(t, err)
		made, err := w.c.CreateBuild(deadline(t, patience), api.NewBuild{
			Repo: w.repo, CloneURL: r.URL(), SHA: sha, Ref: "refs/heads/" + daubedBranch, Message: daub("message"), Author: daub("author"),
			Inputs: map[string]string{"note": daub("input")},
		}, client.NewKey())
		must(t, err)
		return made.ID
	}
	w.runs = build(map[string]string{
		"narwhal.yml": small + fmt.Sprintf(`
inputs: {note: {type: string, default: ""}}
schedule: [{cron: "@yearly", branch: %q}]
jobs:
  over:
    matrix: {v: [%q]}
    concurrency: %q
    steps: [{name: %q, command: cat print}]
    artifacts: {paths: ["out/*"], reports: {junit: [report.xml]}}
  runs: {steps: [{name: %q, command: "while [ ! -e %s ]; do sleep 0.02; done; cat print; sleep 600"}]}
  waits: {labels: {planet: %q}, steps: [{command: "true"}]}
`, daubedBranch, daub("matrix"), daub("group"), daub("step"), daub("live-step"), w.sign, daub("label")),
		"print": daub("log") + "\n\x1b[31m" + daub("colour") + "\x1b[0m\n" +
			"\x1b]8;;javascript:pwned=1\x1b\\a link\x1b]8;;\x1b\\ and \x1b]8;;javascript:pwned=1\x07another\x1b]8;;\x07\n" +
			"\x1b]1337;File=name=eA==;inline=1:PHN2Zy8+\x07\x1b]1338;url=javascript:pwned=1\x07\x1b[<img src=x onerror=pwned=1>\nthe end\n",
		"out/" + daub("artifact"): "",
		"report.xml": fmt.Sprintf(`<testsuite name="%s"><testcase name="%s" time="3"><failure message="no">%s</failure></testcase></testsuite>`,
			html.EscapeString(daub("suite")), html.EscapeString(daub("test")), html.EscapeString(daub("failure"))),
	})
	w.job = running(t, w.c, w.runs, "runs").ID
	w.over = until(t, w.c, w.runs, "the other job has ended", func(b api.Build) bool {
		for _, j := range b.Jobs {
			if strings.HasPrefix(j.Name, "over") && j.Status == fsm.Passed {
				w.over = j.ID
			}
		}
		return w.over != fsm.JobID{}
	}).Jobs[1].ID
	w.wrong = build(map[string]string{"narwhal.yml": fmt.Sprintf("%q: lots\n", daub("key"))})
	wantStatus(t, ended(t, w.c, w.wrong), fsm.Errored)

	body, err := json.Marshal(map[string]any{"repository": map[string]string{"full_name": w.repo}})
	must(t, err)
	header := delivery("d1", secret, body)
	header["X-GitHub-Event"] = daub("event")
	_, err = send(deadline(t, patience), n, "/hooks/github", body, header)
	must(t, err)
	return w
}

// foreign is what there is of a page that narwhal did not write: elements, handlers and
// addresses that run scripts.
const foreign = `(() => {
  const found = window.pwned === undefined ? [] : ["a script has run"];
  for (const el of document.querySelectorAll("*")) {
    const own = (el.src ?? "").startsWith(location.origin + "/assets/");
    if (["img", "script", "iframe", "object", "embed", "base"].includes(el.localName) && !own) found.push(el.outerHTML);
    for (const a of el.attributes) {
      if (a.name.startsWith("on") || /^\s*(javascript|data):/i.test(a.value)) found.push(el.outerHTML);
    }
  }
  return found.map((text) => text.slice(0, 300));
})()`

// shown is all that a page shows, in its fields too.
const shown = `document.querySelector("main").textContent + [...document.querySelectorAll("main input, main textarea")].map((f) => "\n" + f.value).join("")`

// markup looks at the pages that show what strangers write. The policy that would keep
// scripts from running is off: what is looked for is that there are none.
func markup(t *testing.T, b *tab, n *testcluster.Node, w wall) {
	b.do(page.SetBypassCSP(true))
	defer func() { b.do(page.SetBypassCSP(false)) }()
	b.do(chromedp.Navigate(n.API+"/login"), chromedp.WaitReady("#main"))
	b.do(chromedp.Evaluate(fmt.Sprintf(`document.getElementById("main").innerHTML = %q`, daub("here")), nil))
	b.until("the markup to do its work where nothing hinders it", `window.pwned === 1`)
	if len(eval[[]string](b, foreign)) == 0 {
		t.Fatal("what is written by others is not found")
	}

	log := "/jobs/" + w.job.String() + "/log"
	look := func(path string, want ...string) {
		t.Helper()
		if path != "" {
			b.do(chromedp.Navigate(n.API+path), chromedp.WaitReady("#main"))
		}
		text := eval[string](b, shown)
		for _, where := range want {
			if !strings.Contains(where, "<") {
				where = daub(where)
			}
			if !strings.Contains(text, where) {
				t.Errorf("%s does not show %s as it was written", path, where)
			}
		}
		for _, what := range eval[[]string](b, foreign) {
			t.Errorf("%s has %s", path, what)
		}
	}
	look("/", "message", "author", daubedBranch)
	look("/?"+url.Values{"q": {daub("message")}, "branch": {daubedBranch}, "repo": {w.repo}}.Encode(), "message", daubedBranch)
	look("/?status="+url.QueryEscape("<img src=x onerror=pwned=1>"), "<img src=x onerror=pwned=1>")
	look(fmt.Sprintf("/builds/%d", w.runs), "message", "author", "input", "matrix", "group", "step", "live-step", "test", "suite", "failure", daubedBranch)
	look(fmt.Sprintf("/builds/%d", w.wrong), "<img src=x onerror=pwned=1 alt=key>")
	look("/jobs/"+w.over.String()+"/log", "log", "colour", "step", "message", "matrix")
	look("/jobs/"+w.over.String()+"/artifacts", "artifact")
	look("/repos")
	look("/repos/"+w.repo, daubedBranch, "event")
	look("/repos/"+url.PathEscape("<img src=x onerror=pwned=1>"), "<img src=x onerror=pwned=1>")
	b.do(chromedp.Navigate(n.API+"/nodes"), chromedp.WaitReady("#main"))
	b.until("why a job waits", `document.querySelector("#queue").textContent.includes("planet=")`) // the leader has a second to say so, and is asked again
	look("", "label")

	look(log, "live-step")
	b.until("a live connection", `document.querySelector("#link").textContent === "live"`)
	must(t, os.WriteFile(w.sign, nil, 0o600))
	b.until("the lines that come", `document.querySelector("#lines").textContent.includes("the end")`)
	look("", "log", "colour", "live-step")

	must(t, w.c.RemoveSchedules(deadline(t, patience), w.repo, daubedBranch))
	b.do(chromedp.Navigate(n.API+"/events"), chromedp.WaitReady("#main"))
	b.until("what was done to the branch", `document.querySelector("#events").textContent.includes("dropped the schedules")`)
	look("", daubedBranch)
}

// codeIsSpent signs in with the link that a node prints, and goes on to another site.
func codeIsSpent(t *testing.T, b *tab, n *testcluster.Node) {
	_, link, ok := strings.Cut(n.Log(), "open (once):")
	link = strings.TrimSpace(strings.SplitN(link, "\n", 2)[0])
	_, code, has := strings.Cut(link, "code=")
	if !ok || !has {
		t.Fatalf("%s has printed no link to sign in with, but %q", n.Name, link)
	}
	site := newSite(t)
	b.do(chromedp.Navigate(link), chromedp.WaitVisible(`.top form button`))
	var entries []*page.NavigationEntry
	b.do(chromedp.NavigationEntries(new(int64), &entries))
	for _, e := range entries {
		if strings.Contains(e.URL, code) {
			t.Errorf("the browser's history has the code: %s", e.URL)
		}
	}
	leave := func() {
		b.do(chromedp.Evaluate(fmt.Sprintf(`location.href = %q`, site.url), nil))
		b.until("the other site", `document.title === "another site"`)
	}
	leave()
	b.do(chromedp.Navigate(link), chromedp.WaitVisible("#token")) // it is good once, and its address is that of this page
	leave()
	if got := site.told(); len(got) != 2 || strings.Join(got, "") != "" {
		t.Errorf("the other site was told that its visitors come from %q", got)
	}
}

// withoutScripts goes through the pages by their links, and presses a button.
func withoutScripts(t *testing.T, b *tab, n *testcluster.Node, w wall) {
	b.scripts(false)
	defer b.scripts(true)
	b.do(chromedp.Navigate(n.API + "/"))
	for _, s := range []struct{ click, shows string }{
		{`ol.builds li:last-child a.to`, "Timeline"},
		{fmt.Sprintf(`#job-%s h3 a`, strings.ReplaceAll(w.job.String(), ".", `\.`)), "the end"},
		{`.crumbs a:last-of-type`, "waits"},
		{`.top nav a[href="/repos"]`, "usually takes"},
		{`.repos a.to`, "Slowest tests"},
		{`.top nav a[href="/nodes"]`, "Gossip sees all 3 nodes."},
		{`#queue li a`, "Timeline"},
		{`.top nav a[href="/events"]`, "dropped the schedules"},
		{`.top nav a[href="/"]`, "Repository"},
	} {
		b.click(s.click)
		b.awaitText(s.shows)
		if idle := eval[int](b, `[...document.querySelectorAll("button")].filter((b) => b.checkVisibility() && !b.form).length`); idle > 0 {
			t.Errorf("the page that shows %q has %d buttons that do nothing", s.shows, idle)
		}
	}
}
