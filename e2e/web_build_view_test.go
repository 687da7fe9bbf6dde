package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

// buildViewTest has a build with a failed job, a held one, a folded matrix, and a job that runs until gate exists.
type buildViewTest struct {
	b          *browserTab
	c          *client.Client
	base, gate string
	build      api.Build
}

// TestBuildView uses the build view in a browser.
func TestBuildView(t *testing.T) {
	n := follower(t, sharedCluster(t))
	v := buildViewTest{b: newBrowserTab(t), c: nodeClient(t, n), base: n.API, gate: filepath.Join(t.TempDir(), "gate")}
	r := repository(t)
	id := trigger(t, v.c, r, commit(t, r, smallJob+`
jobs:
  slow: {steps: [{command: "seq 2000; until [ -e `+v.gate+` ]; do sleep 0.02; done; echo it broke; exit 1"}]}
  shard: {matrix: {n: [1, 2, 3, 4, 5, 6, 7, 8, 9]}, steps: [{command: "true"}]}
  broken: {steps: [{command: "seq 2000; echo 'main.go:3:1: error: no such name'; exit 1"}]}
  deploy: {when: manual, steps: [{command: "true"}]}
`)).ID
	awaitRunning(t, v.c, id, "slow")
	v.build = awaitBuild(t, v.c, id, "only slow and deploy are left", func(b api.Build) bool { return b.JobsOpen == 2 })
	v.b.signIn(n.API, n)
	t.Run("keys", v.b.subtest(v.keys))
	t.Run("streams", v.b.subtest(v.streams))
	t.Run("filter", v.b.subtest(v.filter))
	t.Run("links", v.b.subtest(v.links))
	t.Run("actions stay in sight", v.b.subtest(v.actionsStayInSight))
	t.Run("phone", v.b.subtest(v.phone))
	t.Run("updates", v.b.subtest(v.updates))
	t.Run("retries", v.b.subtest(v.retries))
	v.b.wantNoProblems()
}

func (v buildViewTest) open(suffix string) {
	v.b.do(chromedp.Navigate("about:blank"), chromedp.Navigate(fmt.Sprintf("%s/builds/%d%s", v.base, v.build.ID, suffix)))
}

func (v buildViewTest) awaitSelected(name string) {
	v.b.t.Helper()
	v.b.await(name+" to be selected", fmt.Sprintf(`document.querySelector(".pane h2")?.textContent === %q &&
		document.querySelector("#job-list [aria-current] b").textContent === %[1]q`, name))
}

// wantInSight checks that the middle of each element is on the screen, and that nothing covers it.
func (v buildViewTest) wantInSight(selectors ...string) {
	v.b.t.Helper()
	for _, selector := range selectors {
		if !eval[bool](v.b, fmt.Sprintf(`{
  const el = document.querySelector(%q), r = el.getBoundingClientRect();
  el.contains(document.elementFromPoint(r.x + r.width / 2, r.y + r.height / 2));
}`, selector)) {
			v.b.t.Errorf("%s is not in sight", selector)
		}
	}
}

func (v buildViewTest) scrollToEnd() {
	v.b.do(runScript(`document.getElementById("L2000").scrollIntoView()`))
	v.b.await("the page to scroll", `scrollY > 5000`)
}

func (v buildViewTest) keys(t *testing.T) {
	v.open("")
	v.awaitSelected("broken")
	for _, step := range [][2]string{
		{"k", "Overview"}, {"j", "broken"}, {"j", "deploy"}, {"j", "slow"}, {"j", "shard (1)"}, {"k", "slow"},
		{"k", "deploy"},
	} {
		v.b.press(step[0])
		v.awaitSelected(step[1])
	}
	v.b.do(chromedp.SendKeys(chromedp.CSS(".decide [name=comment]"), "jk"))
	v.b.press("k") // still in the field
	v.b.await("the keys to be typed", `document.querySelector("[name=comment]")?.value === "jkk"`)
	v.b.do(runScript(`document.activeElement.blur()`))
	v.b.press("j")
	v.awaitSelected("slow")
}

// streams checks that a page closes its two event streams when the user leaves it. The browser keeps the page for the
// Back button, and after three such pages it would have no connection left for the next one.
func (v buildViewTest) streams(t *testing.T) {
	v.open("?job=" + job(t, v.build, "slow").ID.String())
	v.b.await("both streams to open", `document.querySelector("#link").textContent === "live" &&
		performance.getEntriesByType("resource").some((r) => r.name.includes("refresh"))`)
	v.b.do(runScript(`{
  const close = EventSource.prototype.close;
  sessionStorage.closedStreams = 0;
  EventSource.prototype.close = function () { sessionStorage.closedStreams++; close.call(this); };
}`))
	v.b.press("k")
	v.awaitSelected("deploy")
	v.b.await("both streams to close", `sessionStorage.closedStreams === "2"`)
}

func (v buildViewTest) filter(t *testing.T) {
	const visible = `[...document.querySelectorAll("#job-list a b")].filter((b) => b.checkVisibility()).map((b) => b.textContent).join()`
	v.open("")
	v.b.do(chromedp.SendKeys("#job-filter", "passed 7"))
	v.b.await("one job to match", visible+` === "Overview,shard (7)"`)
	v.b.do(chromedp.SendKeys("#job-filter", "\r"))
	v.awaitSelected("shard (7)")
	v.b.await("the filter to stay", visible+` === "Overview,shard (7)"`)
	v.b.do(runScript(`{ const f = document.getElementById("job-filter"); f.value = ""; f.dispatchEvent(new Event("input")) }`))
	v.b.await("all jobs", visible+`.includes("broken,deploy,slow,shard (1)")`)

	// A busy browser can load the next page before this one has stored anything on pagehide.
	v.b.do(runScript(`Storage.prototype.setItem = () => {}; null`))
	v.open("")
	if got := eval[string](v.b, `document.getElementById("job-filter").value`); got != "" {
		t.Errorf("the cleared filter is %q on the next page", got)
	}
}

func (v buildViewTest) links(t *testing.T) {
	v.open("#job-" + job(t, v.build, "shard (3)").ID.String())
	v.awaitSelected("shard (3)")
	v.b.do(chromedp.Navigate(fmt.Sprintf("%s/jobs/%s/log?attempt=1#L1500", v.base, job(t, v.build, "broken").ID)))
	v.awaitSelected("broken")
	v.b.await("the linked line", `document.querySelector("#L1500:target")?.getBoundingClientRect().bottom < innerHeight`)
	v.wantInSight("#L1500")
}

func (v buildViewTest) actionsStayInSight(t *testing.T) {
	v.open("")
	v.scrollToEnd()
	v.wantInSight("#verdict", ".next-approval", "#retry-failed", "#retry-job", "#cancel-build", "#find",
		"#job-list [aria-current]")
	v.b.wantAccessible("the end of a long log")
}

func (v buildViewTest) phone(t *testing.T) {
	v.b.do(chromedp.EmulateViewport(390, 720))
	defer v.b.do(chromedp.EmulateViewport(1280, 800))
	v.open("")
	v.wantInSight("#verdict", "#job-notes .note", "#job-cause .first-error", "#retry-failed", "#cancel-build", ".next-approval")
	v.b.wantAccessible("a failed job on a phone")
	v.scrollToEnd()
	v.wantInSight(".job-picker", "#retry-failed")
	v.b.enableScripts(false)
	defer v.b.enableScripts(true)
	v.open("")
	v.b.click(".job-picker")
	v.b.click(fmt.Sprintf(`[id="job-%s"]`, job(t, v.build, "deploy").ID))
	v.b.awaitText("From a terminal")
	v.wantInSight(".decide button.main", ".decide button.bad")
}

// updates lets the selected job fail while the user reads its log and types.
func (v buildViewTest) updates(t *testing.T) {
	v.b.do(chromedp.Navigate(fmt.Sprintf("%s/jobs/%s/log#L1000", v.base, job(t, v.build, "slow").ID)))
	v.b.await("a live connection", `document.querySelector("#link").textContent === "live"`)
	v.b.do(runScript(`document.querySelector("#job-list details").open = true`))
	v.b.do(chromedp.SendKeys("#find", "broke"))
	v.b.await("the search", `document.querySelector("#found").textContent === "1 lines"`)
	const state = `[Math.round(document.getElementById("L1000").getBoundingClientRect().top), document.activeElement.id,
		document.activeElement.value, document.querySelector("#job-list details").open].join()`
	v.wantInSight("#L1000")
	before := eval[string](v.b, state)
	must(t, os.WriteFile(v.gate, nil, 0o600))
	v.b.awaitTextIn("#job-cause", "it broke")
	v.b.await("the job to be listed as failed", `document.querySelector("#job-list [aria-current] .failed") !== null`)
	if after := eval[string](v.b, state); after != before {
		t.Errorf("position, focus, text and fold = %s, want %s", after, before)
	}
}

func (v buildViewTest) retries(t *testing.T) {
	v.open("")
	v.b.follow("#cancel-build")
	awaitEnd(t, v.c, v.build.ID)
	v.open("")
	v.b.follow("#retry-failed")
	v.b.follow(fmt.Sprintf(`#facts a[href="/builds/%d"]`, v.build.ID))
	v.b.follow("#retries a")
	retry := fsm.BuildID(eval[uint64](v.b, `Number(location.pathname.split("/")[2])`))
	_, err := v.c.CancelBuild(deadline(t, waitTimeout), retry)
	must(t, err)
	if got := awaitEnd(t, v.c, retry).RetryOf; got != v.build.ID {
		t.Errorf("the link leads to a retry of build %d, want %d", got, v.build.ID)
	}
}
