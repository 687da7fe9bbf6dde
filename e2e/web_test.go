package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestWebUI uses the web UI in a browser, through a proxy to one node.
func TestWebUI(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{})
	n := follower(t, tc)
	c := nodeClient(t, n) // use the page's node, which may lag behind the others
	proxy, base := newProxy(t, n)
	b := newBrowserTab(t)

	b.do(chromedp.Navigate(base+"/nodes"), chromedp.WaitVisible("#token"))
	b.do(chromedp.SendKeys("#token", "nwa_wrong\r"), chromedp.WaitVisible(".note.bad"))
	b.signIn(base, n)
	b.await("the empty builds page to suggest a command", `document.querySelector(".empty code")?.textContent === "narwhal push"`)

	b.do(chromedp.Navigate(base + "/nodes"))
	b.await("the usage of each host", `document.querySelectorAll(".bars > div:nth-child(2) .busy svg").length === 3`)
	t.Run("cluster", b.subtest(func(t *testing.T) { staleClusterPage(t, b, n) }))
	b.do(chromedp.Navigate(base + "/"))
	t.Run("builds", b.subtest(func(t *testing.T) { liveBuilds(t, c, b, base) }))
	t.Run("log", b.subtest(func(t *testing.T) { liveLog(t, c, b, proxy, base) }))
	t.Run("long log", b.subtest(func(t *testing.T) { longLog(t, c, b, base) }))
	b.do(chromedp.Navigate(base + "/")) // chromedp finds an element in its copy of the DOM, and the log is long
	b.click(".top form button")
	b.do(chromedp.WaitVisible("#token"))
	b.wantNoProblems()
}

// staleClusterPage kills the node that serves the cluster page. The page must show that it is stale until the node
// is back.
func staleClusterPage(t *testing.T, b *browserTab, n *testcluster.Node) {
	must(t, n.Kill())
	b.await("the page to show that it is stale", `document.querySelector("#stale")?.textContent.includes("is not responding")`)
	must(t, n.Start(deadline(t, waitTimeout)))
	b.await("the page to be current", `document.querySelector("#stale") === null`)
}

// liveBuilds creates a build while the builds page is open, navigates to it with the keyboard, and clicks its
// buttons.
func liveBuilds(t *testing.T, c *client.Client, b *browserTab, base string) {
	r := repository(t)
	const loaded = `window.loaded`
	b.do(runScript(loaded + " = true"))
	sha := commit(t, r, smallJob+`
jobs:
  first: {steps: [{command: sleep 600}]}
  nowhere: {labels: {planet: mars}, steps: [{command: "true"}]}
  second: {needs: [first], steps: [{command: "true"}]}
  deploy: {when: {manual: true}, steps: [{command: "true"}]}
`)
	const message = `<i>not markup</i> <img src=x onerror=alert(1)>`
	created, err := c.CreateBuild(deadline(t, waitTimeout),
		api.NewBuild{Repo: r.Name, CloneURL: r.URL(), SHA: sha, Message: message}, client.NewKey())
	must(t, err)
	b.await("the build to appear on the builds page", `document.querySelector("ol.builds .to[href='/builds/1']") !== null`)
	b.await("its status", `document.querySelector("ol.builds .running svg") !== null`)
	awaitRunning(t, c, created.ID, "first")
	b.press("j")
	b.do(chromedp.KeyEvent("\r"), chromedp.WaitVisible("#job-list"))
	b.follow(`#job-list a[href$="overview"]`)

	b.do(runScript(loaded + " = true"))
	b.await("the running job", `document.querySelector(".graph .node.running title")?.textContent.startsWith("first")`)
	b.await("the reason why a job is waiting",
		`[...document.querySelectorAll(".notable .note")].some((n) => n.textContent.includes("planet=mars"))`)
	if got := b.text(".graph .node.blocked .label"); !slices.Equal(got, []string{"second"}) {
		t.Errorf("blocked jobs = %q", got)
	}
	if got := eval[int](b, `document.querySelectorAll("main i").length`); got != 0 {
		t.Error("a commit message was rendered as HTML")
	}
	if got := b.text("h1"); !slices.Equal(got, []string{message}) {
		t.Errorf("commit message = %q", got)
	}
	b.follow("#actions .next-approval")
	b.follow("#actions .decide button.main")
	b.awaitTextIn("#state", "approved by admin")
	b.do(runScript(loaded + " = true"))
	_, err = c.CancelBuild(deadline(t, waitTimeout), created.ID)
	must(t, err)
	b.await("the cancellation without a reload",
		loaded+` && document.querySelector("#verdict .canceled svg") !== null && document.querySelector("#actions form[action$=retry]") !== null`)
	b.click("#retry-all")
	b.await("the retry", `location.pathname === "/builds/2" && document.querySelector("#actions form[action$=cancel]") !== null`)
	b.click("#cancel-build")
	b.await("the retry to be canceled", `document.querySelector("#verdict .canceled") !== null`)
	wantStatus(t, awaitEnd(t, c, created.ID+1), fsm.Canceled)

	b.do(chromedp.Navigate(base+"/"), chromedp.WaitVisible("ol.builds"))
	b.press("?")
	b.await("the list of shortcuts", `document.querySelector("#keys").open`)
	b.click("#keys button")
	b.await("the list of shortcuts to close", `!document.querySelector("#keys").open`)
	b.press("/")
	b.await("the search to be focused", `document.activeElement.id === "q"`)
	b.do(chromedp.SendKeys("#q", "no such thing\r"))
	b.await("the empty search result", `document.querySelector(".empty a[href='/']") !== null`)
}

// liveLog watches a job's output while the page's connection is cut repeatedly.
func liveLog(t *testing.T, c *client.Client, b *browserTab, proxy *tcpProxy, base string) {
	r := repository(t)
	dir := t.TempDir()
	created := trigger(t, c, r, commit(t, r, strings.ReplaceAll(smallJob+`
steps:
  - name: speak
    command: |
      printf 'before the %s ... ' signs
      for sign in 1 2 3; do
        while [ ! -e DIR/$sign ]; do sleep 0.02; done
        echo ok
        printf '\033[31mred <b>%s</b>\033[0m\n' $sign
        seq -f "$sign-%g" 400
        printf 'after %s ... ' $sign
      done
  - name: last <script>alert(1)</script>
    command: echo the last step; exit 3
`, "DIR", dir)))
	j := awaitRunning(t, c, created.ID, "build")
	b.do(chromedp.Navigate(base+"/jobs/"+j.ID.String()+"/log"), chromedp.WaitVisible("#lines"))
	b.await("the first line", `document.querySelector("#lines").textContent.includes("before the signs")`)
	for _, name := range []string{"1", "2", "3"} {
		b.await("a live connection", `document.querySelector("#link").textContent === "live"`)
		if proxy.cut(false) == 0 {
			t.Error("there was no connection to cut")
		}
		must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		b.await("lines after the connection was cut", `document.querySelector("#lines").textContent.includes("after `+name+` ... ")`)
	}
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Failed)
	b.await("the end of the log", `document.querySelector("#lines").dataset.ended !== undefined && document.querySelector("#state .failed") !== null`)

	want := strings.Split(strings.TrimSuffix(rawLog(t, c, j.ID), "\n"), "\n")
	for i, line := range want {
		want[i] = strings.NewReplacer("\x1b[31m", "", "\x1b[0m", "").Replace(line)
	}
	shown := func() (out []string) {
		return eval[[]string](b, `[...document.querySelectorAll("#lines .chunk p")].map((p) => [...p.childNodes].slice(1).map((n) => n.textContent).join(""))`)
	}
	live := shown()
	if !slices.Equal(live, want) {
		t.Errorf("the live page has %d lines, the log %d:\n%q", len(live), len(want), live[:min(10, len(live))])
	}
	if !slices.Contains(live, "before the signs ... ok") || !slices.Contains(live, "after 1 ... ok") {
		t.Error("a pause in the output split a line")
	}
	if got := b.text("#lines .term-fg31"); len(got) != 3 || got[2] != "red <b>3</b>" {
		t.Errorf("red text = %q", got)
	}
	b.await("the status icons of the steps", `document.querySelector("#step-0 .sum .passed svg") && document.querySelector("#step-1 .sum .failed svg") !== null`)
	b.do(chromedp.Reload(), chromedp.WaitVisible("#lines"))
	if again := shown(); !slices.Equal(again, want) {
		t.Errorf("the reloaded page has %d lines, the log %d", len(again), len(want))
	}
	if got := eval[int](b, `document.querySelectorAll("#lines script, #lines b b").length`); got != 0 {
		t.Error("a step name was rendered as HTML")
	}

	// The step that passed is collapsed. A search match in it expands it.
	if eval[bool](b, `document.querySelector("#step-0").open`) {
		t.Error("the passed step is not collapsed although another step failed")
	}
	b.press("/")
	b.await("the field to be focused", `document.activeElement.id === "find"`)
	b.do(chromedp.SendKeys("#find", "2-399"))
	b.await("the search result", `document.querySelector("#found").textContent === "1 lines"`)
	b.do(chromedp.SendKeys("#find", "\r"))
	b.await("the matching line", `document.querySelector(".hit.now") !== null && document.querySelector("#step-0").open`)
	b.click("#failure")
	b.await("the first failure", `document.querySelector("p:target")?.lastChild.textContent === "the last step"`)
	whiteSpace := func() string {
		return eval[string](b, `getComputedStyle(document.querySelector("p:target")).whiteSpace`)
	}
	before := whiteSpace()
	if b.click("#wrap"); before == whiteSpace() {
		t.Errorf("white-space is %q both with and without wrapping", before)
	}
}

// longLog opens a log of 100,000 lines, of which the page loads only some. Others must load when the user scrolls to
// them, follows a link to them or finds them.
func longLog(t *testing.T, c *client.Client, b *browserTab, base string) {
	r := repository(t)
	created := trigger(t, c, r, commit(t, r, smallJob+"steps: [{name: count, command: seq -f 'this is line number %.0f of the log' 99900}, {name: last, command: echo the end; exit 1}]\n"))
	finished := awaitEnd(t, c, created.ID)
	wantStatus(t, finished, fsm.Failed)
	id := job(t, finished, "build").ID
	all := strings.Split(rawLog(t, c, id), "\n")
	path := base + "/jobs/" + id.String() + "/log"
	b.do(chromedp.Navigate(path), chromedp.WaitVisible("#lines"))
	const size = `performance.getEntriesByType("navigation")[0].transferSize`
	if got := eval[int](b, size); got == 0 || got > 100_000 {
		t.Errorf("the page has %d bytes", got)
	}
	if got := eval[int](b, `document.querySelectorAll("#lines .chunk p").length`); got > 5000 {
		t.Errorf("the page has %d lines at once", got)
	}
	// inView is the first line of the long step that is fully visible below the sticky header.
	const inView = `(() => { for (const p of document.querySelectorAll("#step-0[open] .chunk > p")) { const r = p.getBoundingClientRect(); if (r.top > 120 && r.bottom < innerHeight) return [Number(p.id.slice(1)), Math.round(r.top), p.lastChild.textContent] } return null })()`
	awaitLoaded := func(description string) {
		t.Helper()
		b.await(description, `(() => {
  const close = [...document.querySelectorAll(".later")].some((d) => { const r = d.getBoundingClientRect(); return r.height > 0 && r.bottom > -1000 && r.top < innerHeight + 1000 });
  return !close && `+inView+` !== null;
})()`)
	}

	// The step that passed is collapsed. Expand it and scroll to several positions in it.
	b.click("#step-0 summary")
	awaitLoaded("the top of the expanded step")
	for _, fraction := range []string{"0.5", "0.2", "0.9"} {
		b.do(runScript(`(() => { const r = document.querySelector("#step-0").getBoundingClientRect(); scrollBy(0, r.top + r.height * ` + fraction + `) })()`))
		b.await("the lines at the scroll position", inView+` !== null`)
		before := eval[[]any](b, inView)
		n := int(before[0].(float64))
		if before[2] != all[n-1] {
			t.Errorf("line %d is %q, want %q", n, before[2], all[n-1])
		}
		awaitLoaded("the surrounding lines")
		if now := eval[float64](b, fmt.Sprintf(`Math.round(document.getElementById("L%d").getBoundingClientRect().top)`,
			n)); now != before[1] {
			t.Errorf("line %d moved from %v to %v when other lines loaded", n, before[1], now)
		}
	}

	const isVisible = `(p) => { const r = p.getBoundingClientRect(); return r.top >= 0 && r.bottom <= innerHeight }`
	b.do(chromedp.SendKeys("#find", "NUMBER 54321 of\r"))
	b.await("the matching line", `[...document.querySelectorAll(".hit.now")].some((p) => p.textContent.endsWith("this is line number 54321 of the log") && (`+isVisible+`)(p))`)
	b.do(chromedp.SendKeys("#find", kb.Escape), chromedp.SendKeys("#find", "number 7777"))
	b.await("the number of matches", `document.querySelector("#found").textContent === "11 lines"`)
	b.do(chromedp.SendKeys("#find", "\r"))
	b.await("the first match", `document.querySelector("#found").textContent === "1 of 11" && document.querySelector(".now")?.textContent.includes("number 7777 of")`)
	b.do(chromedp.KeyEvent("\r", chromedp.KeyModifiers(kb.ModifierShift)))
	b.await("the search to wrap around to the last match",
		`document.querySelector("#found").textContent === "11 of 11" && document.querySelector(".now")?.textContent.includes("number 77779 of")`)
	if got := b.text(".now"); len(got) != 1 {
		t.Errorf("current matches = %q, want one", got)
	}

	const target = `(() => { const p = document.querySelector("p:target"); return p !== null && p.id === location.hash.slice(1) && (` + isVisible + `)(p) })()`
	b.click("#failure")
	b.await("the first failure", target+` && document.querySelector("p:target").lastChild.textContent === "the end"`)
	b.do(runScript(`location.hash = "#L33333"`))
	b.await("the linked line", target)
	b.do(chromedp.Navigate("about:blank"), chromedp.Navigate(path+"#L66666"))
	b.await("the linked line after a page load", target)
	awaitLoaded("the surrounding lines")
	b.await("the linked line to stay in view", target)

	b.enableScripts(false)
	b.do(chromedp.Navigate("about:blank"), chromedp.Navigate(path))
	b.awaitText("the end")
	b.do(runScript(`document.querySelector("#step-0").open = true`))
	b.awaitText("are not shown. View the full log as text")
	b.enableScripts(true)
}

// TestWebEndlessLog watches a job print more lines than the page keeps. The page must show the end of the log, and reload
// the lines that it dropped when they are needed.
func TestWebEndlessLog(t *testing.T) {
	t.Parallel()
	n := follower(t, cluster(t, testcluster.Options{}))
	c, b := nodeClient(t, n), newBrowserTab(t)
	_, base := newProxy(t, n)
	b.signIn(base, n)
	defer b.wantNoProblems()
	r, gate := repository(t), filepath.Join(t.TempDir(), "sign")
	created := trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: \"seq -f 'early %.0f' 100700; while [ ! -e "+gate+" ]; do sleep 0.02; done; seq -f 'late %.0f' 120000\"}]\n"))
	id := awaitRunning(t, c, created.ID, "build").ID
	await(t, "the first lines", func(context.Context) (bool,
		error) {
		return strings.Contains(logText(t, c, id), "early 100700\n"), nil
	})
	b.do(chromedp.Navigate(base+"/jobs/"+id.String()+"/log"), chromedp.WaitVisible("#lines"))
	b.await("a live connection", `document.querySelector("#link").textContent === "live"`)
	b.do(chromedp.SendKeys("#find", " 77777"))
	b.await("the first match", `document.querySelector("#found").textContent === "1 lines"`)
	must(t, os.WriteFile(gate, nil, 0o600))
	b.await("the end of the log", `document.querySelector("#lines").dataset.ended !== undefined`)
	b.await("the second match", `document.querySelector("#found").textContent === "2 lines"`)
	all := strings.Split(strings.TrimSuffix(rawLog(t, c, id), "\n"), "\n")
	b.await("the last line in view", fmt.Sprintf(`document.querySelector("#L%d")?.getBoundingClientRect().bottom <= innerHeight`, len(all)))
	if n := eval[int](b, `document.querySelectorAll("#lines .chunk p").length`); n > 25_000 {
		t.Errorf("the page holds %d lines", n)
	}
	missing := eval[int](b, `(() => {
  let next = 1;
  for (const c of document.querySelectorAll("#lines .chunk")) {
    const [from, to] = c.dataset.from && c.classList.contains("later") ? [c.dataset.from, c.dataset.to] : [c.firstElementChild.id.slice(1), c.lastElementChild.id.slice(1)];
    if (Number(from) !== next) return next;
    next = Number(to) + 1;
  }
  return next;
})()`)
	if missing != len(all)+1 {
		t.Errorf("the page has neither line %d of %d nor a placeholder for it", missing, len(all))
	}
	b.do(runScript(`location.hash = "#L150000"`))
	b.await("a dropped line to be reloaded", `document.querySelector("p:target")?.id === "L150000"`)
	if got := eval[string](b, `document.querySelector("p:target").lastChild.textContent`); got != all[149_999] {
		t.Errorf("line = %q, want %q", got, all[149_999])
	}
}
