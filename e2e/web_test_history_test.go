package e2e

import (
	"fmt"
	"html"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestWebTestHistory breaks one test and retries a flaky one, and then follows the links to their history.
func TestWebTestHistory(t *testing.T) {
	t.Parallel()
	n := follower(t, sharedCluster(t))
	c, r := nodeClient(t, n), repository(t)
	stable := filepath.Join(t.TempDir(), "stable")
	run := func(refund string) (fsm.BuildID, string) {
		sha := commit(t, r, smallJob+fmt.Sprintf(`
steps:
  - command: |
      refund='%s'
      test -e %s || login='<failure message="timed out"/>'
      echo "<testsuite name='shop'><testcase name='refund' time='2'>$refund</testcase>" > report.xml
      echo "<testcase name='login' time='0.3'>$login</testcase><testcase name='cart'/></testsuite>" >> report.xml
      test -z "$refund$login"
artifacts: {when: always, reports: {junit: [report.xml]}}
`, refund, stable))
		return awaitEnd(t, c, trigger(t, c, r, sha).ID).ID, sha
	}
	first, good := run("")
	must(t, os.WriteFile(stable, nil, 0o600))
	retry, err := c.RetryBuild(deadline(t, waitTimeout), first, client.NewKey())
	must(t, err)
	wantStatus(t, awaitEnd(t, c, retry.ID), fsm.Passed)
	broken, bad := run(`<failure message="got 5, want 7"/>`)

	b := newBrowserTab(t)
	b.signIn(n.API, n)
	tab := n.API + "/repos/" + r.Name + "?tab=tests"
	b.do(chromedp.Navigate(tab), chromedp.WaitVisible("#failing"))
	b.wantAccessible("the tab Tests")
	if got := strings.Join(b.text("#flaky td.num"), " "); got != fmt.Sprintf("1 1 #%d", first) {
		t.Errorf("the flaky test's row has %q, want one failed build and one failure in build %d", got, first)
	}
	b.follow("#failing a.to")
	b.awaitTextIn(".test-failure", "got 5, want 7")
	b.wantAccessible("a test's page")
	if got := b.text(".test-failure dd"); len(got) != 2 || !strings.HasPrefix(got[0], fmt.Sprintf("#%d %.10s", broken, bad)) ||
		!strings.HasPrefix(got[1], fmt.Sprintf("#%d %.10s", retry.ID, good)) {
		t.Errorf("the first failure and the last pass are %q", got)
	}

	// No report has the name of this test.
	b.do(chromedp.Navigate(tab), chromedp.SendKeys(`[name=suite]`, "shop"), chromedp.SendKeys(`[name=test]`, "cart\r"))
	b.await("the results of a test that always passes", `document.querySelectorAll("#results .state.passed").length === 3`)
	testNamesStayText(t, b, c, r, tab)
	b.wantNoProblems()
}

// testNamesStayText checks the tab and a test's page with HTML in every field of a report.
func testNamesStayText(t *testing.T, b *browserTab, c *client.Client, r *testcluster.Repository, tab string) {
	sha, err := r.Commit("Add a test", map[string]string{
		"narwhal.yml": smallJob + "steps: [{command: 'false'}]\nartifacts: {when: always, reports: {junit: [report.xml]}}\n",
		"report.xml": fmt.Sprintf(`<testsuite name="%s"><testcase name="%s" time="3"><failure>%s</failure></testcase></testsuite>`,
			html.EscapeString(payload("suite")), html.EscapeString(payload("test")), html.EscapeString(payload("failure"))),
	})
	must(t, err)
	wantStatus(t, awaitEnd(t, c, trigger(t, c, r, sha).ID), fsm.Failed)
	check := func(page string) {
		text := eval[string](b, pageText)
		for _, field := range []string{"suite", "test", "failure"} {
			if !strings.Contains(text, payload(field)) {
				t.Errorf("%s does not show the %s verbatim", page, field)
			}
		}
		if found := eval[[]string](b, findInjected); len(found) > 0 {
			t.Errorf("%s contains injected HTML: %q", page, found)
		}
	}
	b.do(chromedp.Navigate(tab), chromedp.WaitVisible("#failing"))
	check("the tab")
	b.follow("#failing a.to")
	b.awaitTextIn(".test-failure", "First failure")
	check("the test's page")
}
