package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestWebDailyWork takes an empty cluster to its first build in a browser, and manages its settings. The browser
// talks only to a follower.
func TestWebDailyWork(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{})
	n := follower(t, tc)
	_, base := newProxy(t, n)
	b := newBrowserTab(t)
	b.signIn(base, n)
	r := repository(t)
	_, err := r.Commit("first commit", map[string]string{"ci/build.yml": smallJob + `
jobs:
  lint: {steps: [{command: "true"}]}
  test:
    secrets: [KEY]
    steps:
      - command:
          - echo unrelated output
          - echo "$GREETING, the key has ${#KEY} characters"; exit 3
`})
	must(t, err)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"add a repository", func(t *testing.T) { addRepositoryInBrowser(t, b, r) }},
		{"variables and secrets", func(t *testing.T) { setVariableAndSecret(t, b, base, r.Name) }},
		{"first build", func(t *testing.T) { runFirstBuild(t, b, base, r.Name) }},
		{"the same in the CLI", func(t *testing.T) { inspectFirstBuild(t, n, r.Name) }},
		{"cluster settings", func(*testing.T) { changeClusterSetting(b, base) }},
		{"group settings", func(*testing.T) { changeGroupSetting(b, base, r.Name) }},
		{"backup", func(t *testing.T) { downloadBackup(t, b, base, n) }},
		{"leave", func(t *testing.T) { leaveInBrowser(t, b, base, n, r) }},
		{"outgoing webhook", func(t *testing.T) { sendTestEvent(t, b, base) }},
		{"remove the repository", func(*testing.T) { removeRepositoryInBrowser(b, base, r.Name) }},
		{"token", func(t *testing.T) { createAndUseToken(t, b, base) }},
	} {
		if !t.Run(step.name, b.subtest(step.run)) {
			break // each step needs the earlier ones
		}
	}
	b.wantNoProblems()
}

// submit fills in a form and clicks its main button. fields alternates between name and value.
func (b *browserTab) submit(form string, fields ...string) {
	b.t.Helper()
	b.await("the form "+form, fmt.Sprintf(`document.getElementById(%q) !== null`, form))
	for pair := range slices.Chunk(fields, 2) {
		b.do(runScript(fmt.Sprintf(`document.getElementById(%q).elements[%q].value = %q`, form, pair[0], pair[1])))
	}
	b.follow(fmt.Sprintf(`form[id=%q] button`, form))
}

// follow clicks an element and waits for the next page.
func (b *browserTab) follow(selector string) {
	b.t.Helper()
	b.do(runScript(`window.previousPage = true`))
	b.click(selector)
	b.await("the page after "+selector, `!window.previousPage`)
}

func (b *browserTab) awaitTextIn(selector, text string) {
	b.t.Helper()
	b.await(fmt.Sprintf("%q in %s", text, selector), fmt.Sprintf(`document.querySelector(%q)?.textContent.includes(%q)`, selector, text))
}

func addRepositoryInBrowser(t *testing.T, b *browserTab, r *testcluster.Repository) {
	b.follow("#add-first")
	b.submit("add-repo", "clone_url", "ftp://example.org/x.git", "name", r.Name, "poll", "", "pipeline-path", "ci/build.yml")
	b.await("the focus in the invalid field", `document.activeElement.matches("[name=clone_url][aria-invalid]")`)
	b.wantAccessible("a rejected form")
	b.submit("add-repo", "clone_url", r.URL()) // the other fields have kept their values
	b.awaitTextIn("h1", "Added "+r.Name)
	b.wantAccessible("the steps after adding a repository")
	secret := eval[string](b, `document.getElementById("new-secret").value`)
	b.do(chromedp.Reload())
	b.awaitTextIn("h1", "Settings of "+r.Name)
	if strings.Contains(eval[string](b, `document.documentElement.outerHTML`), secret) {
		t.Error("the webhook secret was shown again")
	}
}

func setVariableAndSecret(t *testing.T, b *browserTab, base, repo string) {
	b.do(chromedp.Navigate(base + "/settings/variables"))
	b.submit("add-variable", "name", "GREETING", "value", "hello")
	b.do(chromedp.Navigate(base + "/settings/repos/" + repo + "?tab=variables"))
	b.awaitTextIn("#variables", "inherited from the cluster")
	b.follow(`.settings nav a[href$="tab=secrets"]`)
	b.submit("add-secret", "name", "KEY", "value", "line one\nline two")
	b.awaitTextIn("#secrets .items", "KEY")
	if strings.Contains(eval[string](b, `document.documentElement.outerHTML`), "line one") {
		t.Error("the page has the secret's value")
	}
}

func runFirstBuild(t *testing.T, b *browserTab, base, repo string) {
	b.do(chromedp.Navigate(base + "/repos/" + repo))
	b.follow(`.empty a[href^="/run"]`)
	b.follow(`form[action="/run"] button.main`)
	b.await("the build to end", `document.querySelector("#verdict .failed") !== null`)
	b.follow("#job-list section a")
	b.awaitTextIn("#job-cause", "hello, the key has 17 characters") // 18 if the line break were CRLF
	if got := b.text("#job-cause")[0]; !strings.Contains(got, "$ echo \"$GREETING") || strings.Contains(got, "unrelated") {
		t.Errorf("the cause is %q, want only the failed command and its output", got)
	}
	b.follow("#timestamps")
	b.await("a timestamp", `/^"\d\d:\d\d:\d\d\.\d{3}"$/.test(getComputedStyle(document.querySelector("#L1 a"), "::after").content)`)
	b.do(chromedp.Navigate(base + "/builds/1"))
	b.follow(`#facts a[href$="/pipeline"]`)
	b.awaitTextIn("h1", "ci/build.yml")
	b.awaitTextIn(".lines", "secrets: [KEY]")
	b.do(chromedp.Navigate(base + "/repos/" + repo))
	b.awaitTextIn("#branch-list li", "failed")
}

// inspectFirstBuild runs the commands that print the same data as the pages in runFirstBuild.
func inspectFirstBuild(t *testing.T, n *testcluster.Node, repo string) {
	const timedLine = `(?m)^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z unrelated output$`
	for command, want := range map[string]string{
		"build pipeline 1":         `(?s)^resources:.*exit 3\n$`,
		"build pipeline 1 --json":  `"path": "ci/build.yml"`,
		"logs --timestamps 1.2":    timedLine,
		"logs --timestamps -f 1.2": timedLine,
		"repo branches " + repo:    `(?m)^main\s+1\s.*failed.*first commit`,
	} {
		if out, err := runNarwhal(t, n, "", strings.Fields(command)...); !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("narwhal %s printed %q (error: %v), want a match for %s", command, out, err, want)
		}
	}
}

func changeClusterSetting(b *browserTab, base string) {
	b.do(chromedp.Navigate(base + "/settings"))
	b.follow(`a[href$="edit=edit-keep-builds"]`)
	b.submit("edit-keep-builds", "keep-builds", "1.5")
	b.awaitTextIn("#edit-keep-builds .error", "whole number")
	b.submit("edit-keep-builds", "keep-builds", "4321")
	b.awaitTextIn("#limits .items", "4321 builds")
}

func sendTestEvent(t *testing.T, b *browserTab, base string) {
	var received atomic.Int32
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { received.Add(1) }))
	defer receiver.Close()
	b.do(chromedp.Navigate(base + "/settings/webhooks"))
	b.submit("add-webhook", "name", "chat", "url", receiver.URL)
	b.follow(`[value=test-chat] + button`)
	b.awaitTextIn("#notice", "delivered (HTTP 200)")
	if got := received.Load(); got != 1 {
		t.Errorf("the receiver got %d requests, want 1", got)
	}
}

func removeRepositoryInBrowser(b *browserTab, base, repo string) {
	b.do(chromedp.Navigate(base + "/settings/repos/" + repo))
	b.follow("#removal button")
	b.wantAccessible("a confirmation")
	b.follow("#confirm a") // Cancel
	b.follow("#removal button")
	b.follow("#confirm button")
	b.awaitTextIn("#repos", "No repositories yet")
}

func createAndUseToken(t *testing.T, b *browserTab, base string) {
	b.do(chromedp.Navigate(base + "/settings/tokens"))
	b.submit("add-token", "name", "viewer", "role", "reader")
	b.wantAccessible("a new token")
	token := eval[string](b, `document.getElementById("new-secret").value`)
	b.do(chromedp.Reload())
	b.awaitTextIn("#tokens .items", "viewer")
	if eval[bool](b, `document.querySelector("#notice, .note.bad") !== null`) {
		t.Error("reloading the page sent the form again")
	}
	b.forgetSession()
	b.signInWithToken(base, token)
	if slices.Contains(b.text(".top nav a"), "Settings") {
		t.Error("a reader has a link to the settings")
	}
}
