package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/fsm"
)

// groupedJob waits at a gate in the middle of a group, and at another in the middle of a command's line.
const groupedJob = smallJob + `
steps:
  - name: compile
    command: |
      echo '::group::Fetch <b>'
      seq -f 'fetched %g' 6000
      echo '::endgroup::'
      echo '::group::Generate'
      echo generating
      while [ ! -e DIR/1 ]; do sleep 0.02; done
      seq -f 'generated %g' 700
      printf '::endgroup::\n::gro'
      while [ ! -e DIR/2 ]; do sleep 0.02; done
      echo 'up::Lint'
      echo '::warning file=a.c,line=2::<img src=x> is unused'
      printf '::stop-commands::off\n::error::quoted\n::endgroup::\n::off::\n'
      echo '::group::Compile'
      echo 'a.c:3:1: error: no type'
      seq -f 'compiled %g' 3000
      echo '::endgroup::'
      exit 1
`

// TestWebCause watches a job that prints groups and annotations and then fails, and opens its log again.
func TestWebCause(t *testing.T) {
	n := follower(t, sharedCluster(t))
	c, r, dir := nodeClient(t, n), repository(t), t.TempDir()
	_, base := newProxy(t, n)
	b := newBrowserTab(t)
	b.signIn(base, n)
	created := trigger(t, c, r, commit(t, r, strings.ReplaceAll(groupedJob, "DIR", dir)))
	id := awaitRunning(t, c, created.ID, "build").ID
	page := base + "/jobs/" + id.String() + "/log"
	b.do(chromedp.Navigate(page), chromedp.WaitVisible("#lines"))
	const secondGroup = `document.querySelector(".fold ~ .fold.unended[open]")?.textContent.includes("generating")`
	b.await("the unfinished group", secondGroup)
	b.do(chromedp.Reload(), chromedp.WaitVisible("#lines")) // the script must continue a group that the server rendered
	b.await("the unfinished group after a reload", secondGroup)
	must(t, os.WriteFile(filepath.Join(dir, "1"), nil, 0o600))
	b.await("the start of a command", `document.querySelector("#lines").textContent.trim().endsWith("::gro")`)
	must(t, os.WriteFile(filepath.Join(dir, "2"), nil, 0o600))
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Failed)
	b.await("the cause", `document.querySelector(".cause .first-error")?.textContent.endsWith("a.c:3:1: error: no type")`)
	b.await("the link to the failure", `"ended" in document.querySelector("#lines").dataset && !document.querySelector("#failure").hidden`)
	wantGroups(t, b)

	b.do(chromedp.Reload(), chromedp.WaitVisible("#lines"))
	wantGroups(t, b)
	b.do(runScript(`scrollTo(0, 0)`)) // elsewhere, the audit counts the targets beneath the sticky toolbar
	b.wantAccessible("a log with groups")
	const targetInView = `((p) => p?.checkVisibility() && p.getBoundingClientRect().top > 0 &&
  p.getBoundingClientRect().bottom < innerHeight && p.lastChild.textContent)(document.querySelector("p:target"))`
	b.do(runScript(`document.querySelector("#lines").scrollIntoView()`)) // the toolbar is below the cause
	b.click("#failure")
	b.await("the first error", targetInView+` === "a.c:3:1: error: no type"`)
	b.do(chromedp.SendKeys("#find", "generated 350\r"))
	b.await("a match in a folded group", `document.querySelector(".fold[open] .hit.now")?.checkVisibility()`)
	b.do(chromedp.Navigate(base+"/"), chromedp.Navigate(page+"#L4000"))
	b.await("a linked line in a folded group", `String(`+targetInView+`).startsWith("fetched ")`)
	b.click(".fold .group")
	b.await("the group to fold", `!document.querySelector(".fold").open`)
	b.wantNoProblems()

	lines := strings.Split(rawLog(t, c, id), "\n")
	if !slices.Contains(lines, "::group::Lint") {
		t.Error("the raw log lacks the command ::group::Lint")
	}
}

// wantGroups checks the groups and annotations in the log of groupedJob, which must not depend on how the lines arrived.
func wantGroups(t *testing.T, b *browserTab) {
	t.Helper()
	got := eval[[]string](b, `[...document.querySelectorAll(".fold")].map((fold) => {
  const last = fold.lastElementChild, title = fold.querySelector("p");
  const lines = Number(last.dataset.to ?? last.lastElementChild.id.slice(1)) - Number(title.id.slice(1));
  return [title.lastChild.textContent, lines, fold.open].join(" ");
})`)
	if want := []string{"Fetch <b> 6001 false", "Generate 702 false", "Lint 5 false", "Compile 3002 true"}; !slices.Equal(got, want) {
		t.Errorf("title, lines and state of the groups = %q, want %q", got, want)
	}
	b.do(runScript(`[...document.querySelectorAll(".fold")][2].open = true`))
	b.do(runScript(`[...document.querySelectorAll(".fold")][2].scrollIntoView()`))
	b.await("only the warning to be an annotation",
		`[...document.querySelectorAll("#lines .annotation")].map((a) => a.textContent).join() === "Warning: a.c:2: <img src=x> is unused"`)
}
