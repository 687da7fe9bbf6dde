package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// movedWorkflow fails or waits without each item of its checklist.
const movedWorkflow = `on: {push: {branches: [main]}, pull_request: , discussion: }
jobs:
  test:
    name: Ann's <b>$(tests)</b>
    runs-on: [self-hosted, big]
    steps:
      - uses: actions/checkout@v4
      - run: test "${{ secrets.NPM_TOKEN }} ${{ vars.REGION }}" = "the-secret VALUE"
  windows: {runs-on: windows-latest, steps: [{run: "false"}]}
  installer: {needs: windows, runs-on: ubuntu-latest, steps: [{run: "false"}]}
  deploy:
    if: github.ref == 'refs/heads/main'
    needs: test
    permissions: {contents: write}
    uses: acme/shared/.github/workflows/deploy.yml@v1
    secrets: inherit
`

const (
	movedCheck     = "Ann's <b>$(tests)</b>"
	sharedWorkflow = `on: workflow_call
jobs: {ship: {runs-on: ubuntu-latest, environment: production, steps: [{run: 'test -n "${{ secrets.KEY }}"'}]}}`
)

// TestMovingARepository follows the checklist from `repo add` to a green build and a merge.
func TestMovingARepository(t *testing.T) {
	t.Parallel()
	needs.Packages(t, "gh")
	fake := newFakeApp()
	fake.App.Permissions["checks"] = "write"
	s := newWorkflowSuiteAt(t, cluster(t, workflowOptions(1)), fake)
	publish(t, s.actions.repository(t, "acme/shared"), map[string]string{".github/workflows/deploy.yml": sharedWorkflow})

	t.Run("commands", s.testChecklistCommands)
	t.Run("answers", s.testFirstPollAfterAnswers)
	t.Run("page", s.testChecklistPage)
}

// newMovedRepo creates a repository with one workflow, and does not add it.
func (s *workflowSuite) newMovedRepo(t *testing.T, name, workflow string) (r workflowRepo, sha string) {
	r = workflowRepo{&scenarioRepo{forgeSuite: s.forgeSuite, t: t, path: s.CreateRepo(t, name), local: repository(t)}}
	s.Grant(t, r.path, s.bot, "admin")
	s.Grant(t, r.path, s.developer, "write")

	sha = r.commitWorkflow("ci.yml", workflow)
	r.push("HEAD:refs/heads/main")
	return r, sha
}

// shell runs a command line as an admin of the node and of the forge, and returns its output.
func (r workflowRepo) shell(line, stdin string) string {
	r.t.Helper()
	home := r.t.TempDir()
	must(r.t, os.Symlink(binary, filepath.Join(home, "narwhal")))

	cmd := exec.CommandContext(deadline(r.t, waitTimeout), "sh", "-c", line)
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Env = []string{
		"HOME=" + home, "PATH=" + home + ":" + os.Getenv("PATH"), "NARWHAL_ADDR=" + r.node.API, "NARWHAL_DATA_DIR=" + r.node.Dir,
		"GH_HOST=" + strings.TrimPrefix(r.site.URL, "http://"), "GH_NO_UPDATE_NOTIFIER=1",
		"GH_ENTERPRISE_TOKEN=" + r.CreateToken(r.t, r.bot, "repo"),
	}

	out, err := cmd.CombinedOutput()
	r.t.Logf("$ %s\n%s", line, out)
	must(r.t, err)
	return string(out)
}

// runPrinted runs the commands of a checklist that start with a program's name.
func (r workflowRepo) runPrinted(checklist, program string) {
	r.t.Helper()
	for line := range strings.Lines(checklist) {
		if command, ok := strings.CutPrefix(strings.TrimSpace(line), "$ "); ok && strings.HasPrefix(command, program) {
			r.shell(command, "the-secret")
		}
	}
}

// wantOnlyBuild checks that the repository's first build is of a commit, and passes.
func (r workflowRepo) wantOnlyBuild(event fsm.Event, sha string, jobs ...string) {
	r.t.Helper()
	b := r.finish(r.awaitCreated(event, sha), fsm.Passed)

	want := make(map[string]fsm.Status)
	for _, name := range jobs {
		want[name] = fsm.Passed
	}
	wantJobs(r.t, b, want)

	if list, err := r.c.Builds(r.t.Context(), client.Filter{Repo: r.path}); err != nil || len(list.Builds) != 1 {
		r.t.Errorf("builds = %+v, %v; want one", list.Builds, err)
	}
}

func (s *workflowSuite) testChecklistCommands(t *testing.T) {
	r, sha := s.newMovedRepo(t, "api", movedWorkflow)
	others := []forgetest.RequiredCheck{{Name: "windows", AppID: forgetest.ActionsAppID}, {Name: "narwhal/pull_request"}}
	s.fake.RequireChecks(r.path, slices.Insert(others, 0, forgetest.RequiredCheck{Name: movedCheck, AppID: forgetest.ActionsAppID})...)

	checklist := r.shell("narwhal repo add "+r.path, "")
	r.runPrinted(checklist, "narwhal")
	r.shell("narwhal start "+r.path, "")
	r.wantOnlyBuild(fsm.EventManual, sha, "ci/test", "ci/deploy/ship")

	head := r.commit("README", "a change\n")
	r.push("HEAD:refs/heads/feature")
	number := r.openPullRequest()
	await(t, "green checks", func(context.Context) (bool, error) {
		runs := s.fake.LatestCheckRuns(head)
		return runs[movedCheck].Conclusion == "success" && runs[others[1].Name].Conclusion == "success", fmt.Errorf("%+v", runs)
	})
	if _, err := r.merge(number); !strings.Contains(fmt.Sprint(err), "not set by the expected GitHub App") {
		t.Fatalf("the merge with a check of another App returned %v", err)
	}

	r.shell("narwhal doctor --repo "+r.path+"; test $? = 1", "")
	r.runPrinted(checklist, "printf")
	r.shell("narwhal doctor --repo "+r.path, "")

	rules := s.fake.RequiredChecks(r.path)
	if rules[0].AppID != s.app.ID || !slices.Equal(rules[1:], others) {
		t.Fatalf("required checks = %+v", rules)
	}
	s.fake.RequireChecks(r.path, rules[0], rules[2]) // the fake runs no job for Windows
	_, err := r.merge(number)
	must(t, err)
}

// testFirstPollAfterAnswers answers slowly, so that a poll could come first.
func (s *workflowSuite) testFirstPollAfterAnswers(t *testing.T) {
	add := func(r workflowRepo, answers string) string {
		return r.shell("{ sleep 2; cat; } | script -qec 'narwhal repo add "+r.path+" --poll 1h' /dev/null", answers)
	}

	r, sha := s.newMovedRepo(t, "complete", oneJob("ubuntu-latest", "\n- run: 'true'"))
	add(r, "y\n")
	r.wantOnlyBuild(fsm.EventPush, sha, "ci/test")

	r, sha = s.newMovedRepo(t, "incomplete", movedWorkflow)
	add(r, "y\nn\n")
	r.runPrinted(r.shell("! narwhal doctor --repo "+r.path, ""), "narwhal")
	r.wantOnlyBuild(fsm.EventPush, sha, "ci/test", "ci/deploy/ship")
}

func (s *workflowSuite) testChecklistPage(t *testing.T) {
	r, sha := s.newMovedRepo(t, "web", movedWorkflow)
	s.fake.RequireChecks(r.path, forgetest.RequiredCheck{Name: movedCheck, AppID: forgetest.ActionsAppID})
	dir := os.Getenv("NARWHAL_SCREENSHOTS")
	_, base := newProxy(t, s.node)
	b := newBrowserTab(t)
	b.signIn(base, s.node)

	b.do(chromedp.Navigate(base + "/settings/repos"))
	b.submit("add-repo", "clone_url", s.fake.CloneURL(r.path))
	b.awaitTextIn("#runs-here", "ci/deploy/ship")
	b.awaitTextIn("#checklist", movedCheck)
	b.awaitTextIn("#stays", "job ci/windows")
	b.screenshots(dir, "checklist")

	for _, command := range eval[[]string](b, `[...document.querySelectorAll("#checklist .copy input")].map(e => e.value)`) {
		r.shell(command, "the-secret")
	}
	b.follow(`#checklist [value="turn-on-workflows"] + button`)
	b.screenshots(dir, "checklist-tab")
	b.follow(`#checklist [value="turn-on-enabled"] + button`)
	b.awaitTextIn("#checklist", "Nothing is missing")

	r.wantOnlyBuild(fsm.EventPush, sha, "ci/test", "ci/deploy/ship")
	b.wantNoProblems()
}
