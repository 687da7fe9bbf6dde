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

// TestUntrustedContent checks that people who cannot sign in cannot act through a signed-in user's browser, either
// with the content of a commit or from their own pages.
func TestUntrustedContent(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(file, []byte(webhookSecret+"\n"), 0o600))
	// Use the same host as the foreign site, so that the browser sends both the same cookies.
	tc := cluster(t, testcluster.Options{Host: "127.0.0.1", Args: []string{"--webhook-secret-file", file}})
	n := follower(t, tc)
	b := newBrowserTab(t)
	t.Run("sign-in code", b.subtest(func(t *testing.T) { signInCodeIsPrivate(t, b, tc.Nodes[0]) }))
	tainted := createTaintedBuilds(t, n)
	t.Run("markup", b.subtest(func(t *testing.T) { htmlIsEscaped(t, b, n, tainted) }))
	t.Run("without JavaScript", b.subtest(func(t *testing.T) { withoutScripts(t, b, n, tainted) }))
	b.wantNoProblems()
	t.Run("cross-site requests", b.subtest(func(t *testing.T) { crossSite(t, b, n, tainted) }))
}

// taintedBuilds are builds that have HTML in every field that a commit's author controls.
type taintedBuilds struct {
	c                          *client.Client
	repo                       string
	runningBuild, invalidBuild fsm.BuildID // one has a running job; the other has an invalid file
	runningJob                 fsm.JobID   // keeps running
	finishedJob                fsm.JobID   // has test results and artifacts
	gate                       string      // runningJob prints once this file exists
}

// payload returns HTML that runs a script if a page does not escape it.
func payload(field string) string { return `"'><img src=x onerror=pwned=1 alt=` + field + `>` }

// payloadBranch is a payload without spaces, which git does not allow in branch names.
const payloadBranch = `"'><svg/id="branch"/onload=pwned=1>`

// createTaintedBuilds builds commits that have a payload in every field that their author controls.
func createTaintedBuilds(t *testing.T, n *testcluster.Node) taintedBuilds {
	t.Helper()
	tainted := taintedBuilds{c: nodeClient(t, n), repo: "walls/painted", gate: filepath.Join(t.TempDir(), "sign")}
	r, err := testcluster.NewRepository(filepath.Join(t.TempDir(), "repository"), tainted.repo)
	must(t, err)
	_, err = r.Git("checkout", "--quiet", "-b", payloadBranch) // only a commit on the branch sets its schedules
	must(t, err)
	build := func(files map[string]string) fsm.BuildID {
		sha, err := r.Commit("paint", files)
		must(t, err)
		created, err := tainted.c.CreateBuild(deadline(t, waitTimeout), api.NewBuild{
			Repo: tainted.repo, CloneURL: r.URL(), SHA: sha, Ref: "refs/heads/" + payloadBranch, Message: payload("message"),
			Author: payload("author"),
			Inputs: map[string]string{"note": payload("input")},
		}, client.NewKey())
		must(t, err)
		return created.ID
	}
	tainted.runningBuild = build(map[string]string{
		"narwhal.yml": smallJob + fmt.Sprintf(`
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
`, payloadBranch, payload("matrix"), payload("group"), payload("step"), payload("live-step"), tainted.gate, payload("label")),
		"print": payload("log") + "\n\x1b[31m" + payload("colour") + "\x1b[0m\n" +
			"\x1b]8;;javascript:pwned=1\x1b\\a link\x1b]8;;\x1b\\ and \x1b]8;;javascript:pwned=1\x07another\x1b]8;;\x07\n" +
			"\x1b]1337;File=name=eA==;inline=1:PHN2Zy8+\x07\x1b]1338;url=javascript:pwned=1\x07\x1b[<img src=x onerror=pwned=1>\nthe end\n",
		"out/" + payload("artifact"): "",
		"report.xml": fmt.Sprintf(`<testsuite name="%s"><testcase name="%s" time="3"><failure message="no">%s</failure></testcase></testsuite>`,
			html.EscapeString(payload("suite")), html.EscapeString(payload("test")), html.EscapeString(payload("failure"))),
	})
	tainted.runningJob = awaitRunning(t, tainted.c, tainted.runningBuild, "runs").ID
	tainted.finishedJob = awaitBuild(t, tainted.c, tainted.runningBuild, "the other job has ended", func(b api.Build) bool {
		for _, j := range b.Jobs {
			if strings.HasPrefix(j.Name, "over") && j.Status == fsm.Passed {
				tainted.finishedJob = j.ID
			}
		}
		return tainted.finishedJob != fsm.JobID{}
	}).Jobs[1].ID
	tainted.invalidBuild = build(map[string]string{"narwhal.yml": fmt.Sprintf("%q: lots\n", payload("key"))})
	wantStatus(t, awaitEnd(t, tainted.c, tainted.invalidBuild), fsm.Errored)

	body, err := json.Marshal(map[string]any{"repository": map[string]string{"full_name": tainted.repo}})
	must(t, err)
	header := signedHeaders("d1", webhookSecret, body)
	header["X-GitHub-Event"] = payload("event")
	_, err = sendWebhook(deadline(t, waitTimeout), n, "/hooks/github", body, header)
	must(t, err)
	return tainted
}

// findInjected is a script that lists what narwhal did not write in a page: elements, event handlers and URLs that
// run scripts.
const findInjected = `(() => {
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

// pageText is a script that returns all the text on a page, including the values of form fields.
const pageText = `document.querySelector("main").textContent + [...document.querySelectorAll("main input, main textarea")].map((f) => "\n" + f.value).join("")`

// htmlIsEscaped checks every page that shows untrusted text. It turns off the Content-Security-Policy, so that it
// tests the escaping itself.
func htmlIsEscaped(t *testing.T, b *browserTab, n *testcluster.Node, tainted taintedBuilds) {
	b.do(cdpCommand(page.SetBypassCSP, page.SetBypassCSPParams{Enabled: true}))
	defer func() { b.do(cdpCommand(page.SetBypassCSP, page.SetBypassCSPParams{Enabled: false})) }()
	b.do(chromedp.Navigate(n.API+"/login"), chromedp.WaitReady("#main"))
	b.do(runScript(fmt.Sprintf(`document.getElementById("main").innerHTML = %q`, payload("here"))))
	b.await("the payload to run when it is not escaped", `window.pwned === 1`)
	if len(eval[[]string](b, findInjected)) == 0 {
		t.Fatal("findInjected did not find the unescaped payload")
	}

	log := "/jobs/" + tainted.runningJob.String() + "/log"
	check := func(path string, want ...string) {
		t.Helper()
		if path != "" {
			b.do(chromedp.Navigate(n.API+path), chromedp.WaitReady("#main"))
		}
		text := eval[string](b, pageText)
		for _, field := range want {
			if !strings.Contains(field, "<") {
				field = payload(field)
			}
			if !strings.Contains(text, field) {
				t.Errorf("%s does not show %s verbatim", path, field)
			}
		}
		for _, description := range eval[[]string](b, findInjected) {
			t.Errorf("%s contains injected HTML: %s", path, description)
		}
	}
	check("/", "message", "author", payloadBranch)
	check("/?"+url.Values{"q": {payload("message")}, "branch": {payloadBranch}, "repo": {tainted.repo}}.Encode(), "message", payloadBranch)
	check("/?status="+url.QueryEscape("<img src=x onerror=pwned=1>"), "<img src=x onerror=pwned=1>")
	check(fmt.Sprintf("/builds/%d", tainted.runningBuild), "message", "author", "matrix", "live-step", payloadBranch)
	check(fmt.Sprintf("/builds/%d?tab=overview", tainted.runningBuild), "input", "matrix")
	check("/jobs/"+tainted.finishedJob.String()+"/log?tab=details", "group", "step")
	check("/jobs/"+tainted.finishedJob.String()+"/log?tab=tests", "test", "suite", "failure")
	check(fmt.Sprintf("/builds/%d", tainted.invalidBuild), "<img src=x onerror=pwned=1 alt=key>")
	check("/jobs/"+tainted.finishedJob.String()+"/log", "log", "colour", "step", "message", "matrix")
	check("/jobs/"+tainted.finishedJob.String()+"/artifacts", "artifact")
	check("/repos")
	check("/repos/"+tainted.repo, payloadBranch, "message")
	check("/repos/"+tainted.repo+"?tab=schedules", payloadBranch)
	check("/settings/repos/"+tainted.repo+"?tab=webhook", "event")
	check("/settings/repos/" + tainted.repo + "?edit=edit-default-branch")
	check("/repos/"+url.PathEscape("<img src=x onerror=pwned=1>"), "<img src=x onerror=pwned=1>")
	b.do(chromedp.Navigate(n.API+"/nodes"), chromedp.WaitReady("#main"))
	// The leader may take a second to report the reason. The page polls for it.
	b.await("the reason why a job is waiting", `document.querySelector("#queue").textContent.includes("planet=")`)
	check("", "label")

	check(log, "live-step")
	b.await("a live connection", `document.querySelector("#link").textContent === "live"`)
	must(t, os.WriteFile(tainted.gate, nil, 0o600))
	b.await("new lines", `document.querySelector("#lines").textContent.includes("the end")`)
	check("", "log", "colour", "live-step")

	must(t, tainted.c.RemoveSchedules(deadline(t, waitTimeout), tainted.repo, payloadBranch))
	b.do(chromedp.Navigate(n.API+"/events"), chromedp.WaitReady("#main"))
	b.await("the audit event for the branch", `document.querySelector("#events").textContent.includes("removed the schedules")`)
	check("", payloadBranch)
}

// signInCodeIsPrivate signs in with the link that the first node prints, and then visits another site. The code must
// appear neither in the browser's history nor in a Referer header.
func signInCodeIsPrivate(t *testing.T, b *browserTab, n *testcluster.Node) {
	_, link, ok := strings.Cut(n.Log(), "open (once):")
	link = strings.TrimSpace(strings.SplitN(link, "\n", 2)[0])
	_, code, has := strings.Cut(link, "code=")
	if !ok || !has {
		t.Fatalf("%s printed no sign-in link, got %q", n.Name, link)
	}
	site := newForeignSite(t)
	b.do(chromedp.Navigate(link), chromedp.WaitVisible(`.top form button`))
	for _, e := range b.get(chromedp.NavigationEntries()).Entries {
		if strings.Contains(e.URL, code) {
			t.Errorf("the browser's history contains the code: %s", e.URL)
		}
	}
	leave := func() {
		b.do(runScript(fmt.Sprintf(`location.href = %q`, site.url)))
		b.await("the other site", `document.title === "another site"`)
	}
	leave()
	b.do(chromedp.Navigate(link), chromedp.WaitVisible("#token")) // the code works only once, so it now stays in the URL
	leave()
	if got := site.seenReferers(); len(got) != 2 || strings.Join(got, "") != "" {
		t.Errorf("the other site received the referers %q, want two empty ones", got)
	}
}

// withoutScripts follows links through the pages with JavaScript turned off. No page may show a button that needs
// it.
func withoutScripts(t *testing.T, b *browserTab, n *testcluster.Node, tainted taintedBuilds) {
	b.enableScripts(false)
	defer b.enableScripts(true)
	b.do(chromedp.Navigate(n.API + "/"))
	for _, s := range []struct{ click, shows string }{
		{`ol.builds li:last-child a.to`, "Overview"},
		{`#job-list a[href$="overview"]`, "Timeline"},
		{fmt.Sprintf(`#job-%s`, strings.ReplaceAll(tainted.runningJob.String(), ".", `\.`)), "the end"},
		{`#job-tabs a[href$="details"]`, "Attempts"},
		{`.top nav a[href="/repos"]`, "median duration"},
		{`.repos a.to`, "Pull requests"},
		{`.badge summary`, "Markdown for a README"},
		{`nav.tabs a[href$="schedules"]`, "No schedules"},
		{`.top nav a[href="/nodes"]`, "All 3 nodes are online."},
		{`#queue li a`, "Overview"},
		{`.top nav a[href="/events"]`, "removed the schedules"},
		{`.top nav a[href="/"]`, "Repository"},
	} {
		b.click(s.click)
		b.awaitText(s.shows)
		if inertButtons := eval[int](b, `[...document.querySelectorAll("button")].filter((b) => b.checkVisibility() && !b.form).length`); inertButtons > 0 {
			t.Errorf("the page that shows %q has %d buttons that do nothing", s.shows, inertButtons)
		}
	}
}
