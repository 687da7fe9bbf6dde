package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestPartsOfPages uses in a browser what pages have beside builds and logs.
func TestPartsOfPages(t *testing.T) {
	t.Parallel()
	l := cluster(t, testcluster.Options{})
	n := follower(t, l)
	b := newTab(t)
	b.signIn(n.API, n)
	t.Run("first", b.with(func(t *testing.T) { firstOfAll(t, l, b, n) }))
	t.Run("filtered", b.with(func(t *testing.T) { filteredList(t, l, b, n.API) }))
	t.Run("bars", b.with(func(t *testing.T) { capacityBars(t, l, b, n.API) }))
	t.Run("api", b.with(func(t *testing.T) { tryAPI(t, nodeClient(t, n), b, n.API) }))
	t.Run("copy", b.with(func(t *testing.T) { copyButtons(t, b, n) }))
	b.wantNoProblems()
	t.Run("signed out", b.with(func(t *testing.T) { revokedWhileItLooks(t, b, n) })) // other nodes turn the page away, too
}

// revokedWhileItLooks: whose token is revoked is asked to sign in, and not told that the node is away.
func revokedWhileItLooks(t *testing.T, b *tab, n *testcluster.Node) {
	c := nodeClient(t, n)
	made, err := c.CreateToken(deadline(t, patience), api.NewToken{Name: "guest", Role: fsm.RoleReader}, client.NewKey())
	must(t, err)
	b.do(network.ClearBrowserCookies())
	b.signIn(n.API, &testcluster.Node{Token: made.Secret})
	b.until("the list to be live", `performance.getEntriesByType("resource").length > 0 && document.querySelector("ol.builds") !== null`)
	must(t, c.RevokeToken(deadline(t, patience), "guest"))
	b.until("the way to sign in", `document.querySelector("#token") !== null`)
}

// firstOfAll is with whoever sets the cluster up: what comes is there without a reload.
func firstOfAll(t *testing.T, l *testcluster.Lab, b *tab, n *testcluster.Node) {
	b.do(chromedp.Navigate(n.API+"/repos"), chromedp.WaitVisible("#deliveries"))
	_, err := send(deadline(t, patience), anotherThan(l, n), "/hooks/github", []byte("{}"), nil)
	must(t, err)
	b.until("the webhook, and why it was refused", `document.querySelector("#deliveries li")?.textContent.includes("refused")`)

	const shown = `document.querySelector("form.filter").checkVisibility()`
	b.do(chromedp.Navigate(n.API+"/"), chromedp.WaitVisible("#builds .empty"))
	if eval[bool](b, shown) {
		t.Error("there is something to filter nothing by")
	}
	c, r := anyNode(t, l), repository(t)
	ended(t, c, trigger(t, c, r, commit(t, r, small+"steps: [{command: 'true'}]\n")).ID)
	b.until("the first build, and the fields to look for others", `document.querySelector("ol.builds") && `+shown)
}

// filteredList has builds come about under lists that have only some of them.
func filteredList(t *testing.T, l *testcluster.Lab, b *tab, at string) {
	c, r := anyNode(t, l), repository(t)
	sha := commit(t, r, small+"steps: [{command: sleep 600}]\n")
	build := func(repo string) api.Build {
		made, err := c.CreateBuild(deadline(t, patience), api.NewBuild{Repo: repo, CloneURL: r.URL(), SHA: sha, Ref: "refs/heads/main"}, client.NewKey())
		must(t, err)
		return made
	}
	shown := func(ids ...fsm.BuildID) string {
		var paths []string
		for _, id := range ids {
			paths = append(paths, fmt.Sprintf("/builds/%d", id))
		}
		return fmt.Sprintf(`[...document.querySelectorAll("ol.builds .to")].map((a) => a.getAttribute("href")).join() === %q`, strings.Join(paths, ","))
	}
	first := build("acme/one")
	b.do(chromedp.Navigate(at+"/?repo=acme/one"), chromedp.WaitVisible("ol.builds"))
	build("acme/two")
	second := build("acme/one")
	b.until("the newer build of that repository, and no other", shown(second.ID, first.ID))

	running(t, c, first.ID, "build")
	running(t, c, second.ID, "build")
	b.do(chromedp.Navigate(at+"/?repo=acme/one&status=running"), chromedp.WaitVisible("ol.builds"))
	b.until("what runs", shown(second.ID, first.ID))
	_, err := c.CancelBuild(deadline(t, patience), second.ID)
	must(t, err)
	b.until("the one that runs no more to be gone", shown(first.ID))
	list, err := c.Builds(deadline(t, patience), client.Filter{})
	must(t, err)
	for _, made := range list.Builds {
		if !made.EndedAt.IsZero() {
			continue
		}
		_, err := c.CancelBuild(deadline(t, patience), made.ID)
		must(t, err)
		ended(t, c, made.ID)
	}
}

// capacityBars has a job reserve a part of a node, and let it go.
func capacityBars(t *testing.T, l *testcluster.Lab, b *tab, at string) {
	c, r, on := anyNode(t, l), repository(t), l.Nodes[0]
	b.do(chromedp.Navigate(at+"/nodes"), chromedp.WaitVisible("#nodes"))
	memory := fmt.Sprintf(`document.querySelector("#node-%s .bars > div:nth-child(2)")`, on.ID)
	const width = `.querySelector("dd:not(.busy) .part").getAttribute("width")`
	b.until("a node of which nothing is reserved", memory+`?.textContent.includes("0.0 of ") && `+memory+width+` === "0"`)
	b.until("what gossip says the machine uses", memory+`.querySelector(".busy")?.textContent.includes("GiB used")`)
	made := trigger(t, c, r, commit(t, r, "resources: {cpu: 100m, memory: 1Gi}\nlabels: {node: "+on.Name+"}\nsteps: [{command: sleep 600}]\n"))
	running(t, c, made.ID, "build")
	b.until("what the job has reserved", memory+`?.textContent.includes("1.0 of ") && Number(`+memory+width+`) > 0`)
	_, err := c.CancelBuild(deadline(t, patience), made.ID)
	must(t, err)
	b.until("it to be free again", memory+`?.textContent.includes("0.0 of ") && `+memory+width+` === "0"`)
}

// tryAPI reads and writes by the page of the API.
func tryAPI(t *testing.T, c *client.Client, b *tab, at string) {
	r := repository(t)
	made := trigger(t, c, r, commit(t, r, small+"steps: [{command: sleep 600}]\n"))
	running(t, c, made.ID, "build")
	b.do(chromedp.Navigate(at+"/api"), chromedp.WaitVisible("#list-builds"))
	b.click("#list-builds summary")
	b.do(chromedp.SendKeys("#list-builds-repo", r.Name+"\r"))
	b.until("the answer", fmt.Sprintf(`/^GET [^\n]*repo=[^\n]*\n200 /.test(document.querySelector("#list-builds .answer").textContent) && document.querySelector("#list-builds .answer").textContent.includes(%q)`, `"id":`+fmt.Sprint(made.ID)))
	b.click("#cancel-build summary")
	b.click("#cancel-build button")
	if eval[bool](b, `document.querySelector("#cancel-build form").checkValidity()`) {
		t.Error("a build is canceled without its number")
	}
	b.do(chromedp.SendKeys("#cancel-build-id", "999999\r"))
	b.until("what was refused", `document.querySelector("#cancel-build .answer").textContent.includes("\n404 ")`)
	b.do(chromedp.SetValue("#cancel-build-id", fmt.Sprint(made.ID)))
	b.click("#cancel-build button")
	wantStatus(t, ended(t, c, made.ID), fsm.Canceled)
}

// copyButtons copies with a clipboard that scripts may write to, and where browsers have none
// for them, as at an address without TLS.
func copyButtons(t *testing.T, b *tab, n *testcluster.Node) {
	b.do(browser.GrantPermissions([]browser.PermissionType{browser.PermissionTypeClipboardReadWrite, browser.PermissionTypeClipboardSanitizedWrite}))
	read := func() (text string) {
		b.do(chromedp.Evaluate(`navigator.clipboard.readText()`, &text, func(p *runtime.EvaluateParams) *runtime.EvaluateParams { return p.WithAwaitPromise(true) }))
		return text
	}
	_, other := newRoad(t, n)
	for _, at := range []string{n.API, other} {
		if at == other {
			b.signIn(at, n)
		}
		b.do(chromedp.Navigate(at+"/repos"), chromedp.WaitVisible("button[data-copy=hook-GitLab]"))
		if script := eval[bool](b, `navigator.clipboard !== undefined`); script != (at == n.API) {
			t.Errorf("at %s scripts have a clipboard: %v", at, script)
		}
		want := eval[string](b, `document.getElementById("hook-GitLab").value`)
		// It says so for a moment only, which whoever looks now and then may miss.
		b.do(chromedp.Evaluate(`{
			const button = document.querySelector("button[data-copy=hook-GitLab]");
			new MutationObserver(() => { window.said ??= button.textContent; }).observe(button, {characterData: true, subtree: true});
		}`, nil))
		b.click("button[data-copy=hook-GitLab]")
		b.until("the button to say so", `(window.said ?? "").startsWith("Copied")`)
		b.do(chromedp.Navigate(n.API + "/repos"))
		if got := read(); got != want || !strings.HasSuffix(got, "/hooks/gitlab") {
			t.Errorf("copied at %s is %q, want %q", at, got, want)
		}
	}
}
