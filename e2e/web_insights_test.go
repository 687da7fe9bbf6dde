package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// TestWebApprovalsAndInsights approves a job and then its step from the list of approvals, and then reads where the
// time of the build went. The name of the job contains HTML.
func TestWebApprovalsAndInsights(t *testing.T) {
	tc := sharedCluster(t)
	n, r := follower(t, tc), repository(t)
	c := nodeClient(t, n)
	id := trigger(t, c, r, commit(t, r, smallJob+fmt.Sprintf(`
jobs:
  lint: {steps: [{command: "true"}]}
  ship:
    needs: [lint]
    when: manual
    matrix: {v: [%q]}
    steps: [{name: pack, command: echo packed}, {name: send, when: manual, command: "true"}]
`, payload("matrix")))).ID
	build := awaitBuild(t, c, id, "it awaits approval", func(b api.Build) bool { return b.Outcome == fsm.AwaitingApproval })
	ship := build.Jobs[2]

	b := newBrowserTab(t)
	check := func(page string) {
		t.Helper()
		b.wantAccessible(page)
		if injected := eval[[]string](b, findInjected); len(injected) > 0 || !strings.Contains(eval[string](b, pageText), ship.Name) {
			t.Errorf("%s does not show %q as text; injected: %q", page, ship.Name, injected)
		}
	}
	b.signIn(n.API, n)
	b.click(`.top a[href="/approvals"]:has(.count)`)
	form := fmt.Sprintf(`form[action="/jobs/%s/approve"]`, ship.ID)
	b.do(chromedp.WaitVisible(form))
	check("approvals")
	ignoresClicks := fmt.Sprintf(`(() => {
		const old = document.querySelector(%q), added = old.cloneNode(true);
		old.replaceWith(added);
		return getComputedStyle(added).pointerEvents === "none";
	})()`, form+" button.main")
	if !eval[bool](b, ignoresClicks) {
		t.Error("a button that has just appeared takes the second half of a double click")
	}
	approve := func(form string) {
		t.Helper()
		b.await("a button that takes clicks", fmt.Sprintf(
			`[...document.querySelectorAll(%q)].some((el) => getComputedStyle(el).pointerEvents !== "none")`, form+" button.main"))
		b.click(form + " button.main")
		b.await("the list after the decision", `location.pathname === "/approvals" && location.search.includes("index=")`)
	}
	approve(form)
	awaitBuild(t, c, id, "its step awaits approval", func(b api.Build) bool { return len(b.Jobs[2].Waiting) > 0 })
	b.do(chromedp.Navigate(n.API + "/approvals"))
	approve(form + `:has([name=step][value=send])`)
	if eval[bool](b, fmt.Sprintf(`!!document.querySelector(%q)`, form)) {
		t.Error("the list still has the job")
	}
	wantStatus(t, awaitEnd(t, c, id), fsm.Passed)

	b.do(chromedp.Navigate(fmt.Sprintf("%s/builds/%d?tab=overview", n.API, id)), chromedp.WaitVisible("table.critical-path"))
	check("critical path")
	if got, want := b.text(".critical-path tbody a"), []string{"plan", "lint", ship.Name}; !slices.Equal(got, want) {
		t.Errorf("critical path: %q, want %q", got, want)
	}

	b.do(chromedp.Navigate(n.API + "/repos/" + build.Repo))
	b.click(`.tabs a[href$="tab=insights"]`)
	b.do(chromedp.WaitVisible("table.insights"))
	b.wantAccessible("insights")
	if got := b.text(".insights tbody th"); len(got) != 3 || !slices.Contains(got, "ship") {
		t.Errorf("jobs: %q", got)
	}
	b.do(chromedp.Navigate(n.API+"/repos/"+build.Repo+"?tab=insights&job=ship"), chromedp.WaitVisible("table.insights"))
	check("insights of a matrix")
	b.wantNoProblems()

	// The wait at the real step is not run time.
	path, err := c.CriticalPath(deadline(t, waitTimeout), id)
	must(t, err)
	ended := awaitEnd(t, c, id)
	attempt, last := ended.Jobs[2].Attempts[0], path.Jobs[2]

	// The first step can end before the leader records the attempt's start.
	approvedAt := attempt.Steps[1].StartedAt
	waited := min(approvedAt.Sub(attempt.Steps[0].EndedAt), approvedAt.Sub(attempt.StartedAt))
	if want := attempt.EndedAt.Sub(attempt.StartedAt) - waited; last.Run != want || last.Approval <= waited {
		t.Errorf("ship: %+v, want a run time of %s, and a wait of more than %s", last, want, waited)
	}
}
