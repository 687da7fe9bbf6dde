package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

// TestWebRepository uses the tabs of a repository's page and of its settings in a browser.
func TestWebRepository(t *testing.T) {
	t.Parallel()
	n := follower(t, sharedCluster(t))
	c, r := nodeClient(t, n), repository(t)
	build := func(branch, file string) fsm.BuildID {
		created, err := c.CreateBuild(deadline(t, waitTimeout), api.NewBuild{
			Repo: r.Name, CloneURL: r.URL(), SHA: commit(t, r, smallJob+file), Ref: "refs/heads/" + branch,
		}, client.NewKey())
		must(t, err)
		return awaitEnd(t, c, created.ID).ID
	}
	passed := build("main", `steps: [{command: "true"}]`)
	b := newBrowserTab(t)
	b.signIn(n.API, n)
	b.do(chromedp.Navigate(n.API + "/repos/" + r.Name))
	build("fix", fmt.Sprintf(`jobs: {test: {matrix: {db: [%q]}, steps: [{command: exit 1}]}}`, payload("db")))
	b.awaitTextIn("ol.builds .failed-job", "in test ("+payload("db")+")") // without a reload
	b.awaitTextIn("#facts", fmt.Sprintf("passed #%d on main", passed))
	if found := eval[[]string](b, findInjected); len(found) > 0 {
		t.Errorf("the page contains injected HTML: %q", found)
	}
	b.do(chromedp.Focus(".badge summary"), chromedp.KeyEvent("\r"))
	b.await("the badge", `document.getElementById("badge").checkVisibility()`)
	b.wantAccessible("a repository with its badge")
	for _, tab := range []string{"deployments", "schedules"} {
		b.follow(`nav.tabs a[href$="tab=` + tab + `"]`)
		b.wantAccessible("the tab " + tab)
	}
	t.Run("settings", b.subtest(func(t *testing.T) { useSettingsTabs(t, b, n.API+"/settings/repos/"+r.Name) }))
	b.wantNoProblems()
}

func useSettingsTabs(t *testing.T, b *browserTab, settings string) {
	const current = ".settings nav [aria-current]"
	for fragment, tab := range map[string]string{"#secrets": "Secrets", "#overrides": "Job defaults"} {
		b.do(chromedp.Navigate("about:blank"), chromedp.Navigate(settings+fragment))
		b.awaitTextIn(current, tab)
	}
	b.follow(`.settings nav a[href$="tab=limits"]`)
	b.follow(`a[href$="edit=edit-keep-builds-for"]`)
	b.wantAccessible("a number with a unit")
	b.submit("edit-keep-builds-for", "keep-builds-for", "36", "keep-builds-for-unit", "h")
	b.awaitTextIn("#limits .items", "36 hours")
	b.do(chromedp.Reload())
	b.awaitTextIn(current, "Limits")

	b.follow(`.settings nav a[href$="tab=access"]`)
	b.follow(`a[href$="edit=edit-capabilities"]`)
	b.wantAccessible("the capabilities")
	b.submit("edit-capabilities", "edit-capabilities-capabilities-gpus", "gpus:protected")
	b.awaitTextIn("#notice", "Saved.")
	if values := b.text("#access .value"); !slices.Contains(values, "GPUs (protected refs only)") {
		t.Errorf("the values are %q, want only GPUs as the host access", values)
	}
}
