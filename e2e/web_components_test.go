package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestWebComponents tests the parts of the web UI other than builds and logs, in a browser.
func TestWebComponents(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{})
	n := follower(t, tc)
	b := newBrowserTab(t)
	b.signIn(n.API, n)
	t.Run("first use", b.subtest(func(t *testing.T) { firstUse(t, tc, b, n) }))
	t.Run("filtered", b.subtest(func(t *testing.T) { filteredList(t, tc, b, n.API) }))
	t.Run("bars", b.subtest(func(t *testing.T) { capacityBars(t, tc, b, n.API) }))
	t.Run("api", b.subtest(func(t *testing.T) { tryAPI(t, nodeClient(t, n), b, n.API) }))
	t.Run("copy", b.subtest(func(t *testing.T) { copyButtons(t, b, n) }))
	b.wantNoProblems()
	// after wantNoProblems: other nodes also reject the page's requests
	t.Run("signed out", b.subtest(func(t *testing.T) { tokenRevoked(t, b, n) }))
}

// tokenRevoked revokes the token of an open page. The page must show the sign-in form, and must not report that the
// node is unreachable.
func tokenRevoked(t *testing.T, b *browserTab, n *testcluster.Node) {
	c := nodeClient(t, n)
	created, err := c.CreateToken(deadline(t, waitTimeout), api.NewToken{Name: "guest", Role: fsm.RoleReader}, client.NewKey())
	must(t, err)
	b.forgetSession()
	b.signInWithToken(n.API, created.Secret)
	b.await("the list to be live", `performance.getEntriesByType("resource").length > 0 && document.querySelector("ol.builds") !== null`)
	must(t, c.RevokeToken(deadline(t, waitTimeout), "guest"))
	b.await("the sign-in form", `document.querySelector("#token") !== null`)
}

// firstUse opens the pages of a new cluster. The first webhook and the first build must appear without a reload.
func firstUse(t *testing.T, tc *testcluster.Cluster, b *browserTab, n *testcluster.Node) {
	b.do(chromedp.Navigate(n.API+"/repos"), chromedp.WaitVisible("#deliveries"))
	_, err := sendWebhook(deadline(t, waitTimeout), otherNode(tc, n), "/hooks/github", []byte("{}"), nil)
	must(t, err)
	b.await("the rejected webhook", `document.querySelector("#deliveries li")?.textContent.includes("refused")`)

	const shown = `document.querySelector("form.filter").checkVisibility()`
	b.do(chromedp.Navigate(n.API+"/"), chromedp.WaitVisible("#builds .empty"))
	if eval[bool](b, shown) {
		t.Error("the filter is shown although there are no builds")
	}
	c, r := anyNode(t, tc), repository(t)
	awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: 'true'}]\n")).ID)
	b.await("the first build and the filter", `document.querySelector("ol.builds") && `+shown)
}

// filteredList creates and cancels builds while a filtered list is open.
func filteredList(t *testing.T, tc *testcluster.Cluster, b *browserTab, base string) {
	c, r := anyNode(t, tc), repository(t)
	sha := commit(t, r, smallJob+"steps: [{command: sleep 600}]\n")
	build := func(repo string) api.Build {
		created, err := c.CreateBuild(deadline(t, waitTimeout),
			api.NewBuild{Repo: repo, CloneURL: r.URL(), SHA: sha, Ref: "refs/heads/main"}, client.NewKey())
		must(t, err)
		return created
	}
	shown := func(ids ...fsm.BuildID) string {
		var paths []string
		for _, id := range ids {
			paths = append(paths, fmt.Sprintf("/builds/%d", id))
		}
		return fmt.Sprintf(`[...document.querySelectorAll("ol.builds .to")].map((a) => a.getAttribute("href")).join() === %q`, strings.Join(paths, ","))
	}
	first := build("acme/one")
	b.do(chromedp.Navigate(base+"/?repo=acme/one"), chromedp.WaitVisible("ol.builds"))
	build("acme/two")
	second := build("acme/one")
	b.await("only the new build of that repository to be added", shown(second.ID, first.ID))

	awaitRunning(t, c, first.ID, "build")
	awaitRunning(t, c, second.ID, "build")
	b.do(chromedp.Navigate(base+"/?repo=acme/one&status=running"), chromedp.WaitVisible("ol.builds"))
	b.await("the running builds", shown(second.ID, first.ID))
	_, err := c.CancelBuild(deadline(t, waitTimeout), second.ID)
	must(t, err)
	b.await("the canceled build to disappear", shown(first.ID))
	list, err := c.Builds(deadline(t, waitTimeout), client.Filter{})
	must(t, err)
	for _, created := range list.Builds {
		if !created.EndedAt.IsZero() {
			continue
		}
		_, err := c.CancelBuild(deadline(t, waitTimeout), created.ID)
		must(t, err)
		awaitEnd(t, c, created.ID)
	}
}

// capacityBars checks a node's memory bar while a job reserves and releases memory.
func capacityBars(t *testing.T, tc *testcluster.Cluster, b *browserTab, base string) {
	c, r, node := anyNode(t, tc), repository(t), tc.Nodes[0]
	b.do(chromedp.Navigate(base+"/nodes"), chromedp.WaitVisible("#nodes"))
	memory := fmt.Sprintf(`document.querySelector("#node-%s .bars > div:nth-child(2)")`, node.ID)
	const width = `.querySelector("dd:not(.busy) .part").getAttribute("width")`
	b.await("a node with no reservations", memory+`?.textContent.includes("0 bytes of ") && `+memory+width+` === "0"`)
	b.await("the host's memory usage from the leader", memory+`.querySelector(".busy")?.textContent.includes("iB used")`)
	created := trigger(t, c, r, commit(t, r, "resources: {cpu: 100m, memory: 1Gi}\nlabels: {node: "+node.Name+"}\nsteps: [{command: sleep 600}]\n"))
	awaitRunning(t, c, created.ID, "build")
	b.await("the job's reservation", memory+`?.textContent.includes("1 GiB of ") && Number(`+memory+width+`) > 0`)
	_, err := c.CancelBuild(deadline(t, waitTimeout), created.ID)
	must(t, err)
	b.await("the reservation to be released", memory+`?.textContent.includes("0 bytes of ") && `+memory+width+` === "0"`)
}

// tryAPI sends a read and a write from the API page.
func tryAPI(t *testing.T, c *client.Client, b *browserTab, base string) {
	r := repository(t)
	created := trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: sleep 600}]\n"))
	awaitRunning(t, c, created.ID, "build")
	b.do(chromedp.Navigate(base+"/api"), chromedp.WaitVisible("#list-builds"))
	b.click("#list-builds summary")
	b.do(chromedp.SendKeys("#list-builds-repo", r.Name+"\r"))
	b.await("the response", fmt.Sprintf(`/^GET [^\n]*repo=[^\n]*\n200 /.test(document.querySelector("#list-builds .answer").textContent) && document.querySelector("#list-builds .answer").textContent.includes(%q)`, `"id":`+fmt.Sprint(created.ID)))
	b.click("#cancel-build summary")
	b.click("#cancel-build button")
	if eval[bool](b, `document.querySelector("#cancel-build form").checkValidity()`) {
		t.Error("the cancel form is valid without a build number")
	}
	b.do(chromedp.SendKeys("#cancel-build-id", "999999\r"))
	b.await("the error response", `document.querySelector("#cancel-build .answer").textContent.includes("\n404 ")`)
	b.do(chromedp.SetValue("#cancel-build-id", fmt.Sprint(created.ID)))
	b.click("#cancel-build button")
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Canceled)
}

// copyButtons tests a copy button both with the Clipboard API and without it, as on an address without TLS.
func copyButtons(t *testing.T, b *browserTab, n *testcluster.Node) {
	for _, name := range []string{"clipboard-read", "clipboard-write"} {
		b.do(cdpCommand(browser.SetPermission, browser.SetPermissionParams{
			Permission: &browser.PermissionDescriptor{Name: name}, Setting: browser.PermissionSettingGranted,
		}))
	}
	read := func() string {
		return b.get(chromedp.Evaluate[string](`navigator.clipboard.readText()`, chromedp.EvalAwaitPromise))
	}
	_, other := newProxy(t, n)
	for _, base := range []string{n.API, other} {
		if base == other {
			b.signIn(base, n)
		}
		b.do(chromedp.Navigate(base+"/repos"), chromedp.WaitVisible("button[data-copy=hook-GitLab]"))
		if hasClipboard := eval[bool](b, `navigator.clipboard !== undefined`); hasClipboard != (base == n.API) {
			t.Errorf("at %s, Clipboard API available = %v", base, hasClipboard)
		}
		want := eval[string](b, `document.getElementById("hook-GitLab").value`)
		// The confirmation is shown only briefly, so polling could miss it.
		b.do(runScript(`{
			const button = document.querySelector("button[data-copy=hook-GitLab]");
			new MutationObserver(() => { window.confirmation ??= button.textContent; }).observe(button, {characterData: true, subtree: true});
		}`))
		b.click("button[data-copy=hook-GitLab]")
		b.await("the button to confirm", `(window.confirmation ?? "").startsWith("Copied")`)
		b.do(chromedp.Navigate(n.API + "/repos"))
		if got := read(); got != want || !strings.HasSuffix(got, "/hooks/gitlab") {
			t.Errorf("at %s, copied %q, want %q", base, got, want)
		}
	}
}
