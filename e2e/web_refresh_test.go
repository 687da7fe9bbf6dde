package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestPageRefresh makes a page's background requests complete at the worst moment, or fail halfway.
func TestPageRefresh(t *testing.T) {
	t.Parallel()
	n := cluster(t, testcluster.Options{Nodes: 1}).Nodes[0]
	c, b := nodeClient(t, n), newBrowserTab(t)
	b.signIn(n.API, n)
	t.Run("while typing", b.subtest(func(t *testing.T) { refreshWhileTyping(t, b, c, n.API) }))
	t.Run("while commenting", b.subtest(func(t *testing.T) { refreshWhileCommenting(t, b, c, n.API) }))
	t.Run("while clicking", b.subtest(func(t *testing.T) { refreshWhileClicking(t, b, c, n.API) }))
	t.Run("last refresh fails", b.subtest(func(t *testing.T) { lastRefreshFails(t, b, c, n.API) }))
	t.Run("node lags", b.subtest(func(t *testing.T) { nodeLags(t, b, c, n.API) }))
	t.Run("line fetch fails", b.subtest(func(t *testing.T) { lineFetchFails(t, b, c, n.API) }))
	t.Run("search is ahead", b.subtest(func(t *testing.T) { searchIsAhead(t, b, c, n.API) }))
	b.wantNoProblems()
}

// refreshNow makes a build page refresh itself, and then sets window.refreshed.
const refreshNow = `void live.refresh().then(() => { window.refreshed = true; })`

// truncateResponses makes the body of every fetch fail while window.cutting is set, and counts the failures in
// window.cut. Event streams are not affected.
const truncateResponses = `{
  const whole = fetch;
  Object.assign(window, { cutting: true, cut: 0 });
  window.fetch = async (...args) => {
    if (!window.cutting) return whole(...args);
    window.cut++;
    return new Response(new ReadableStream({ start: (body) => body.error(new TypeError("cut off")) }));
  };
}`

// triggerCommand starts a build that runs one command.
func triggerCommand(t *testing.T, c *client.Client, command string) api.Build {
	t.Helper()
	r := repository(t)
	return trigger(t, c, r, commit(t, r, fmt.Sprintf("%ssteps: [{command: %q}]\n", smallJob, command)))
}

// openFinishedBuild opens the page of a finished build. That page has no event stream, so only refreshNow refreshes
// it.
func openFinishedBuild(t *testing.T, b *browserTab, c *client.Client, base string) api.Build {
	t.Helper()
	created := awaitEnd(t, c, triggerCommand(t, c, "true").ID)
	b.do(chromedp.Navigate(fmt.Sprintf("%s/builds/%d", base, created.ID)))
	b.do(runScript(`void import(new URL("live.js", document.querySelector("script[src]").src)).then((module) => { window.live = module; })`))
	b.await("the script", `window.live !== undefined`)
	return created
}

func refreshWhileTyping(t *testing.T, b *browserTab, c *client.Client, base string) {
	openFinishedBuild(t, b, c, base)
	b.click("#actions summary")
	b.do(chromedp.SendKeys(chromedp.CSS("#actions textarea"), "target=staging"), runScript(refreshNow))
	b.await("the refresh", `window.refreshed`)
	if got := eval[string](b, `document.querySelector("#actions textarea").value`); got != "target=staging" {
		t.Errorf("after the refresh, the field contains %q", got)
	}
}

// refreshWhileCommenting replaces the actions while the cursor is in the middle of an approval's comment.
func refreshWhileCommenting(t *testing.T, b *browserTab, c *client.Client, base string) {
	r, gate := repository(t), filepath.Join(t.TempDir(), "gate")
	created := trigger(t, c, r, commit(t, r, smallJob+`
jobs:
  test: {steps: [{command: "until [ -e `+gate+` ]; do sleep 0.02; done; exit 1"}]}
  deploy: {when: manual, steps: [{command: "true"}]}
`))
	awaitRunning(t, c, created.ID, "test")
	const field = `input[name="comment"]`
	b.do(chromedp.Navigate(fmt.Sprintf("%s/builds/%d", base, created.ID)))
	b.await("the comment field", fmt.Sprintf(`document.querySelector(%q) !== null`, field))
	b.do(runScript(fmt.Sprintf(`document.querySelector(%q).focus()`, field)), insertText("looks good"))
	b.do(runScript(`window.field = document.activeElement; field.setSelectionRange(6, 6)`))
	must(t, os.WriteFile(gate, nil, 0o600)) // the failure adds a button
	b.await("the field to be replaced", `!field.isConnected && document.querySelector("#retry-failed") !== null`)
	b.do(insertText("very "))
	b.click(".decide button.main")
	if got := job(t, awaitEnd(t, c, created.ID), "deploy").Comment; got != "looks very good" {
		t.Errorf("the approval has the comment %q", got)
	}
}

func refreshWhileClicking(t *testing.T, b *browserTab, c *client.Client, base string) {
	created := openFinishedBuild(t, b, c, base)
	xy := eval[[2]float64](b, `{ const r = document.querySelector("#retry-all").getBoundingClientRect(); [r.x + r.width / 2, r.y + r.height / 2] }`)
	mouse := func(kind input.DispatchMouseEventType) browserStep {
		return chromedp.MouseEvent(kind, xy[0], xy[1], chromedp.ButtonLeft, chromedp.ClickCount(1))
	}
	const otherButton = `{
  const text = Response.prototype.text;
  Response.prototype.text = async function () { return (window.came = (await text.call(this)).replace("Retry all", "Retry them all")); };
}`
	b.do(mouse(chromedp.MousePressed), runScript(otherButton), runScript(refreshNow))
	b.await("a response with a changed button", `window.came?.includes("Retry them all")`)
	b.do(mouse(chromedp.MouseReleased))
	b.await("the retry", fmt.Sprintf(`location.pathname === "/builds/%d"`, created.ID+1))
}

// startSleepingBuild starts a build, and waits until its only step has begun.
func startSleepingBuild(t *testing.T, c *client.Client) api.Build {
	t.Helper()
	created := triggerCommand(t, c, "sleep 600")
	id := awaitRunning(t, c, created.ID, "build").ID
	await(t, "the step to begin", func(context.Context) (bool, error) {
		return strings.Contains(rawLog(t, c, id), "$ sleep 600"), nil
	})
	return created
}

// canceledOnPage maps a page to an element that shows a cancellation. live.js updates the first, and log.js the second.
var canceledOnPage = map[string]string{
	"/builds/%d?tab=overview": "#verdict .canceled",
	"/jobs/%d.1/log":          "#step-0 .sum .canceled",
}

// lastRefreshFails makes the refresh after a build's last event fail. No later event triggers another one, so the
// page must retry by itself.
func lastRefreshFails(t *testing.T, b *browserTab, c *client.Client, base string) {
	for page, canceled := range canceledOnPage {
		created := startSleepingBuild(t, c)
		b.do(chromedp.Navigate(base+fmt.Sprintf(page, created.ID)), runScript(truncateResponses))
		_, err := c.CancelBuild(deadline(t, waitTimeout), created.ID)
		must(t, err)
		awaitEnd(t, c, created.ID)
		b.await("more requests than the cancellation has events", `window.cut > 5`)
		b.do(runScript(`window.cutting = false`))
		b.await("the canceled status", fmt.Sprintf(`document.querySelector(%q) !== null`, canceled))
	}
}

// nodeLags simulates a node that has not yet applied the cancellation that the stream reports. A request that names
// no index to wait for gets the stale response. This happens five times, which is more than the number of events, so
// refreshing once per event is not enough.
func nodeLags(t *testing.T, b *browserTab, c *client.Client, base string) {
	for page, canceled := range canceledOnPage {
		created := startSleepingBuild(t, c)
		b.do(chromedp.Navigate(base+fmt.Sprintf(page, created.ID)), runScript(`{
  const now = fetch;
  let asked = 0;
  void now(document.querySelector("#lines")?.dataset.heads ?? location.href).then((answer) => answer.text()).then((before) => {
    window.fetch = async (url, how) => (url.searchParams.has("index") || ++asked > 5 ? now(url, how) : new Response(before));
    window.behind = true;
  });
}`))
		b.await("the simulated lag to be installed", `window.behind`)
		_, err := c.CancelBuild(deadline(t, waitTimeout), created.ID)
		must(t, err)
		b.await("the canceled status", fmt.Sprintf(`document.querySelector(%q) !== null`, canceled))
	}
}

func lineFetchFails(t *testing.T, b *browserTab, c *client.Client, base string) {
	created := awaitEnd(t, c, triggerCommand(t, c, "seq 9000").ID)
	b.do(chromedp.Navigate(fmt.Sprintf("%s/jobs/%d.1/log", base, created.ID)), runScript(truncateResponses))
	b.do(chromedp.SendKeys("#find", "7"))
	b.await("the search to report the failure", `document.querySelector("#found").textContent === "search failed; try again"`)
	b.do(runScript(`window.cut = 0; window.room = document.querySelectorAll(".later")[4]; room.scrollIntoView({ block: "center" })`))
	b.await("the page to request lines", `window.cut > 0`)
	b.do(runScript(`window.cutting = false`))
	b.await("the lines to load", `room.firstElementChild?.id === "L" + room.dataset.from`)
}

// searchIsAhead makes the server find a line that the page has not rendered yet. The match must be counted once.
func searchIsAhead(t *testing.T, b *browserTab, c *client.Client, base string) {
	dir := t.TempDir()
	created := triggerCommand(t, c, "cd "+dir+"; until [ -s line ]; do sleep 0.02; done; cat line; sleep 600")
	id := awaitRunning(t, c, created.ID, "build").ID
	b.do(chromedp.Navigate(base + "/jobs/" + id.String() + "/log"))
	b.do(runScript(`{
  const frame = requestAnimationFrame, parse = JSON.parse;
  window.requestAnimationFrame = (f) => (f.name === "flush" ? (window.draw = f) : frame(f));
  JSON.parse = (text) => { window.came ||= text.includes("needle"); return parse(text); };
  frame(() => { window.drawn = true; });
}`))
	b.await("the pending animation frame", `window.drawn`)
	must(t, os.WriteFile(filepath.Join(dir, "line"), []byte("needle\n"), 0o600))
	b.await("the line to be queued for rendering", `window.came && window.draw !== undefined`)
	b.do(chromedp.Focus("#find"), insertText("needle"))
	b.await("the search result", `document.querySelector("#found").textContent === "1 lines"`)
	b.do(runScript(`void draw().then(() => { window.flushed = true; })`))
	b.await("the line to be rendered", `window.flushed`)
	if got := eval[string](b, `document.querySelector("#found").textContent + ", marked " + document.querySelectorAll(".hit").length`); got != "1 lines, marked 1" {
		t.Errorf("search result = %s", got)
	}
	_, err := c.CancelBuild(deadline(t, waitTimeout), created.ID)
	must(t, err)
}
