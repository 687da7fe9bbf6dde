package e2e

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

// fetchWith returns a command that prints whether a token can fetch a repository.
func (r *scenarioRepo) fetchWith(token, project string) string {
	url := strings.Replace(r.site.URL, "://", "://user:"+token+"@", 1) + "/" + project + ".git"
	return "GIT_TERMINAL_PROMPT=0 git ls-remote " + url + " >/dev/null 2>&1 && echo fetched || echo refused"
}

// awaitTokens waits until the jobs of a repository have got at least n tokens, and all are revoked. Only the jobs'
// tokens have the permission issues without that for webhooks.
func (r *scenarioRepo) awaitTokens(n int) (tokens []forgetest.InstallationToken) {
	r.t.Helper()
	await(r.t, fmt.Sprint(n, " revoked tokens"), func(context.Context) (bool, error) {
		tokens = slices.DeleteFunc(r.fake.InstallationTokens(), func(t forgetest.InstallationToken) bool {
			return t.Repos[r.path] == "" || t.Permissions["issues"] == "" || t.Permissions["repository_hooks"] != ""
		})
		valid := slices.ContainsFunc(tokens, func(t forgetest.InstallationToken) bool { return !t.Revoked })
		return len(tokens) >= n && !valid, fmt.Errorf("tokens = %+v", tokens)
	})
	return tokens
}

// testJobToken checks that a job with permissions gets a token only from an App, and never the connection's own.
func (s *forgeSuite) testJobToken(t *testing.T) {
	t.Parallel()
	r, other := s.newRepo(t, "token", passingSteps).add(), s.newRepo(t, "other", passingSteps)
	must(t, s.c.SetSetting(t.Context(), r.path, "token-permissions", "read,issues=write"))
	sha := r.commit("narwhal.yml", smallJob+`permissions: {contents: write, issues: write}
steps:
  - command: |
      echo "token=$GITHUB_TOKEN"
      `+r.fetchWith("$GITHUB_TOKEN", r.path)+`
      `+r.fetchWith("$GITHUB_TOKEN", other.path)+"\n")
	r.push("HEAD:refs/heads/main")
	b := r.awaitBuild(fsm.EventPush, "", sha, fsm.Passed)
	if s.app == nil {
		wantLogLines(t, s.c, b.Jobs[1].ID, "token=", "refused", "refused")
		return
	}
	wantLogLines(t, s.c, b.Jobs[1].ID, "token=***", "fetched", "refused")
	want := map[string]string{"metadata": "read", "contents": "read", "issues": "write"}
	if tokens := r.awaitTokens(1); len(tokens) != 1 || !maps.Equal(tokens[0].Permissions, want) {
		t.Errorf("tokens = %+v, want one with %v", tokens, want)
	}
	if len(b.Warnings) != 1 || !strings.Contains(b.Warnings[0].Message, "lacks contents: write") {
		t.Errorf("warnings = %+v", b.Warnings)
	}
}

// newFakeApp returns a GitHub whose App has more permissions than narwhal itself needs.
func newFakeApp() *forgetest.Forge {
	app := forgetest.NewApp()
	maps.Copy(app.Permissions, map[string]string{"contents": "write", "issues": "write", "pull_requests": "write"})
	return &forgetest.Forge{Kind: "github", App: app}
}

// TestGitHubApp runs workflows with the tokens and the check runs of an App.
func TestGitHubApp(t *testing.T) {
	t.Parallel()
	fake := newFakeApp()
	tc := cluster(t, workflowOptions(3))
	fake.App.Permissions["checks"], fake.App.WebhookURL = "write", tc.Nodes[2].API+"/hooks/github-app" // a follower
	fake.App.TokenLifetime = 30 * time.Second
	s := newWorkflowSuiteAt(t, tc, fake)
	t.Run("while all nodes run", func(t *testing.T) {
		s.runParallel(t, map[string]workflowScenario{
			"cancel": (*workflowSuite).testTokenAfterCancel, "stored secret": (*workflowSuite).testStoredToken,
			"fork": (*workflowSuite).testTokenOfFork, "checks and comment": (*workflowSuite).testChecksAndComment,
			"renewal": (*workflowSuite).testTokenRenewal, "registry token": (*workflowSuite).testRegistryToken,
		})
	})
	t.Run("host crash", func(t *testing.T) { s.testTokenAfterHostCrash(t, s.addRepo(t)) })
}

const readsIssues = "permissions: {contents: read, issues: read}\n"

// testTokenAfterCancel checks that the steps that run after a cancel can still use the token.
func (s *workflowSuite) testTokenAfterCancel(t *testing.T, r workflowRepo) {
	id := r.start(readsIssues + oneJob("ubuntu-latest", `
- run: `+untilCanceled+`
- if: cancelled()
  run: `+r.fetchWith("${{ secrets.GITHUB_TOKEN }}", r.path)))
	r.awaitBegun(id)
	_, err := s.c.CancelBuild(t.Context(), id)
	must(t, err)
	r.wantLines(r.finish(id, fsm.Canceled), "ci/test", "fetched")
	r.awaitTokens(1)
}

func (s *workflowSuite) testStoredToken(t *testing.T, r workflowRepo) {
	must(t, s.c.SetSecret(t.Context(), r.path, "GITHUB_TOKEN", "the-stored-one"))
	r.run(logsInWith("the-stored-one"), fsm.Passed)
}

func (s *workflowSuite) testRegistryToken(t *testing.T, r workflowRepo) {
	must(t, s.c.SetRegistry(t.Context(), r.path, "ghcr.io", api.Credentials{Username: "ann", Password: "of-the-registry"}))
	r.set("token-permissions", "read,packages=write")
	r.run(logsInWith("of-the-registry"), fsm.Passed)
}

// logsInWith returns a workflow that passes if only its login has the token. It contacts no registry.
func logsInWith(token string) string {
	return "permissions: {packages: write}\n" + oneJob("ubuntu-latest", `
- run: test ${{ github.token }} != `+token+`
- run: |
    tool() { grep -qx `+token+`; }
    echo ${{ secrets.GITHUB_TOKEN }} | tool login ghcr.io`)
}

func (s *workflowSuite) testTokenOfFork(t *testing.T, r workflowRepo) {
	r.set("build-forks", "true")
	outsider := s.CreateUser(t, "outsider")
	fork := s.Fork(t, r.path, outsider)
	text := readsIssues + oneJob("ubuntu-latest", "\n- run: test -z '${{ github.token }}'")
	sha := r.commitWorkflow("ci.yml", strings.Replace(text, "on: push", "on: pull_request", 1))
	s.Push(t, fork, outsider, r.local.Dir, "HEAD:refs/heads/feature")
	s.CreatePullRequest(t, r.path, outsider, fork, "feature")
	r.finish(r.awaitCreated(fsm.EventPullRequest, sha), fsm.Passed)
}

// testTokenRenewal has a step that outlasts a sixth of a token's lifetime. The job's variable and the checkout then have
// a new token.
func (s *workflowSuite) testTokenRenewal(t *testing.T, r workflowRepo) {
	r.commit("narwhal.yml", smallJob+`jobs:
  own:
    permissions: {contents: read, issues: read}
    env: {TOKEN: "${{ github.token }}"}
    steps:
      - command: echo $TOKEN >old; sleep 5
      - command: test $TOKEN != $(cat old) && test $TOKEN = $GITHUB_TOKEN
      - {uses: acme/actions/echo@v1, with: {text: "${{ github.token }}"}}
      - run: `+r.fetchWith("${{ secrets.GITHUB_TOKEN }}", r.path)+"\n")
	b := r.run(readsIssues+"env: {TOKEN: '${{ github.token }}'}\n"+oneJob("ubuntu-latest", `
- uses: actions/checkout@v4
- run: echo $TOKEN >old; sleep 5
- run: |
    test $TOKEN != $(cat old) && test $TOKEN = ${{ secrets.GITHUB_TOKEN }} || exit
    git config --get-regexp extraheader | grep -F $(printf x-access-token:$TOKEN | base64 -w0)
    git ls-remote origin >/dev/null
    `+r.fetchWith("$TOKEN", r.path)+`
    cat old; echo $TOKEN`), fsm.Passed)
	r.wantLines(b, "ci/test", "fetched", "***", "***")
	r.wantLines(b, "own", "main: ***", "fetched")
	r.awaitTokens(4)
}

func (s *workflowSuite) testTokenAfterHostCrash(t *testing.T, r workflowRepo) {
	n, crashed := s.tc.Nodes[1], filepath.Join(t.TempDir(), "crashed")
	id := r.start(readsIssues + oneJob(on(n), "\n- run: test -e "+crashed+" || { "+untilCanceled+"; }"))
	r.awaitBegun(id)
	must(t, n.Crash())
	must(t, os.WriteFile(crashed, nil, 0o600))
	s.restart(t, n)
	r.finish(id, fsm.Passed)
	r.awaitTokens(2)
}

// testChecksAndComment fails a pull request, and re-runs its check after the cause is gone.
func (s *workflowSuite) testChecksAndComment(t *testing.T, r workflowRepo) {
	r.set("pull-request-comments", "true")
	fixed := filepath.Join(t.TempDir(), "fixed")
	r.commit("report.xml", `<testsuite><testcase classname="api" name="@otter"><failure>got 1</failure></testcase></testsuite>`)
	sha := r.commit("narwhal.yml", smallJob+`when: {event: pull_request}
jobs:
  test:
    artifacts: {reports: {junit: report.xml}}
    steps: [{command: 'test -e `+fixed+` && rm report.xml || { echo "::error file=README,line=1::wrong"; exit 1; }'}]
`)
	r.push("HEAD:refs/heads/feature")
	number := r.openPullRequest()
	awaitResult := func(conclusion, comment string) (run forgetest.CheckRun) {
		await(t, "the check run and the comment to show "+conclusion, func(context.Context) (bool, error) {
			run = s.fake.LatestCheckRuns(sha)["narwhal/pull_request/test"]
			all := s.fake.Comments(r.path, number)
			return run.Conclusion == conclusion && len(all) == 1 && strings.Contains(all[0].Body, comment), fmt.Errorf("%+v, %+v", run, all)
		})
		return run
	}
	run := awaitResult("failure", "  - `@otter` in `api`")
	if len(run.Output.Annotations) != 1 || !strings.Contains(run.Output.Summary, "got 1") {
		t.Errorf("output = %+v", run.Output)
	}
	if body := s.fake.Comments(r.path, number)[0].Body; strings.Contains(body, "got 1") || strings.Contains(body, "wrong") {
		t.Errorf("the comment quotes a private log:\n%s", body)
	}

	r.set("pull-request-logs", "true")
	s.fake.Rerequest(t, s.developer.Login, run)
	run = awaitResult("failure", "Error: README:1: wrong")

	must(t, os.WriteFile(fixed, nil, 0o600))
	s.fake.Rerequest(t, s.developer.Login, run)
	awaitResult("success", "passed")
}
