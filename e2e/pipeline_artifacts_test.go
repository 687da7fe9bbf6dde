package e2e

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// artifactsAndReports checks that a job's artifacts reach the next job, and that every node serves them through the
// API.
func artifactsAndReports(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	sha := commit(t, r, inBusybox+`
jobs:
  test:
    steps:
      - command: |
          mkdir -p dist/deep && echo program > dist/app && echo deep > dist/deep/file && echo no > dist/app.tmp
          cat > report.xml <<'XML'
          <testsuite name="shop"><testcase name="adds" time="0.1"/><testcase name="pays" time="1.5"><failure message="no money">at shop.go:7</failure></testcase><testcase name="later"><skipped/></testcase></testsuite>
          XML
    artifacts: {paths: [dist/], exclude: ["**/*.tmp"], expire_in: 7d, reports: {junit: ["*.xml"]}}
  use:
    needs: [test]
    steps: [{command: 'cat dist/app dist/deep/file; test ! -e dist/app.tmp'}]
`)
	b := awaitEnd(t, c, trigger(t, c, r, sha).ID)
	wantStatus(t, b, fsm.Passed)
	wantLogLines(t, c, job(t, b, "use").ID, "program", "deep")
	test := job(t, b, "test").ID
	for _, n := range tc.Nodes {
		reader := caughtUpClient(t, n, b.ID)
		list, err := reader.Artifacts(deadline(t, waitTimeout), test, 0)
		must(t, err)
		if len(list.Files) != 2 || list.Files[0].Path != "dist/app" || len(list.Artifacts.Archive.Holders) != 2 ||
			list.Artifacts.ExpireAt.IsZero() {
			t.Errorf("%s lists %+v", n.Name, list)
		}
		body, err := reader.Artifact(deadline(t, waitTimeout), test, 0, "dist/deep/file")
		must(t, err)
		text, err := io.ReadAll(body)
		must(t, err)
		must(t, body.Close())
		if string(text) != "deep\n" {
			t.Errorf("%s returned %q", n.Name, text)
		}
	}
	tests, err := c.Tests(deadline(t, waitTimeout), b.ID)
	must(t, err)
	if tests.Passed != 1 || tests.Failed != 1 || tests.Skipped != 1 || len(tests.Jobs) != 1 {
		t.Fatalf("tests = %+v", tests)
	}
	report := tests.Jobs[0].Report
	if f := report.Failures; len(f) != 1 || f[0].Name != "pays" || !strings.Contains(f[0].Text, "at shop.go:7") ||
		report.Slowest[0].Name != "pays" {
		t.Errorf("report = %+v", report)
	}
}

// cacheAcrossNodes saves a cache on one node and restores it on another.
func cacheAcrossNodes(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	pipelineOn := func(n *testcluster.Node) string {
		return inBusybox + "labels: {node: " + n.Name + `}
cache:
  - {key: "deps-${checksum:lock}", paths: [/cache/deps], restore_keys: [deps-]}
steps: [{command: 'cat /cache/deps/file || echo nothing; mkdir -p /cache/deps; echo "of $(cat lock)" > /cache/deps/file'}]
`
	}
	run := func(n *testcluster.Node, lock string) fsm.JobID {
		sha, err := r.Commit("lock "+lock, map[string]string{"narwhal.yml": pipelineOn(n), "lock": lock})
		must(t, err)
		b := awaitEnd(t, c, trigger(t, c, r, sha).ID)
		wantStatus(t, b, fsm.Passed)
		return job(t, b, "build").ID
	}
	wantLogLines(t, c, run(tc.Nodes[0], "one"), "nothing")
	wantLogLines(t, c, run(tc.Nodes[1], "one"), "of one") // exact key, saved on another node
	wantLogLines(t, c, run(tc.Nodes[2], "two"), "of one") // new key, matched by the restore key
	wantLogLines(t, c, run(tc.Nodes[0], "two"), "of two") // the previous job saved the new key
}

// cacheScopes checks that a pull request can read its base branch's cache and a branch can read main's, but neither
// can overwrite another scope's cache.
func cacheScopes(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	const file = inBusybox + `
cache: [{key: "k-${checksum:lock}", paths: [/cache/k], restore_keys: [k-]}]
steps: [{command: 'cat /cache/k/file || echo nothing; mkdir -p /cache/k; echo "by $NARWHAL_EVENT" > /cache/k/file'}]
`
	sha, err := r.Commit("one", map[string]string{"narwhal.yml": file, "lock": "1"})
	must(t, err)
	b := awaitEnd(t, c, trigger(t, c, r, sha).ID)
	wantLogLines(t, c, job(t, b, "build").ID, "nothing")
	sha, err = r.Commit("two", map[string]string{"lock": "2"})
	must(t, err)
	b = buildPullRequest(t, tc, r, sha, 3, false)
	wantLogLines(t, c, job(t, b, "build").ID, "by manual") // the base branch's cache
	sha, err = r.Commit("three", map[string]string{"lock": "3"})
	must(t, err)
	b = buildPullRequest(t, tc, r, sha, 3, false)
	wantLogLines(t, c, job(t, b, "build").ID, "by pull_request") // its own earlier cache
	b = buildPullRequest(t, tc, r, sha, 4, false)
	wantLogLines(t, c, job(t, b, "build").ID, "by manual") // not another pull request's cache
	b = awaitEnd(t, c, trigger(t, c, r, sha).ID)
	wantLogLines(t, c, job(t, b, "build").ID, "by manual") // the base ignores it too, despite the same key
	sha, err = r.Commit("four", map[string]string{"lock": "4"})
	must(t, err)
	b = awaitEnd(t, c, postCommit(t, tc, r, fmt.Sprintf(`{"repo":%q,"clone_url":%q,"commit":%q,"ref":"refs/heads/dev","event":"push"}`, r.Name, r.URL(), sha)))
	wantLogLines(t, c, job(t, b, "build").ID, "by manual") // another branch reads main's cache
	b = awaitEnd(t, c, trigger(t, c, r, sha).ID)
	wantLogLines(t, c, job(t, b, "build").ID, "by manual") // main does not read that branch's cache
}

// cronSchedule sets a schedule for every minute and waits for its first build.
func cronSchedule(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, inBusybox+`
schedule: [{cron: "* * * * *", branch: main, inputs: {who: clock}}]
inputs: {who: {default: nobody}}
steps: [{command: 'echo "$NARWHAL_EVENT by ${inputs.who}"'}]
`)).ID)
	wantLogLines(t, c, job(t, b, "build").ID, "manual by nobody")
	ctx := deadline(t, waitTimeout+time.Minute)
	var found api.Build
	err := testcluster.Await(ctx, "a scheduled build", func(ctx context.Context) (bool, error) {
		page, err := c.Builds(ctx, client.Filter{Repo: r.Name, Limit: 10})
		for _, b := range page.Builds {
			if b.Event == fsm.EventSchedule {
				found = b
			}
		}
		return found.ID != 0, err
	})
	must(t, err)
	b = awaitEnd(t, c, found.ID)
	wantStatus(t, b, fsm.Passed)
	wantLogLines(t, c, job(t, b, "build").ID, "schedule by clock")
	// Building a file without the schedule removes it.
	awaitEnd(t, c, trigger(t, c, r, commit(t, r, inBusybox+"steps: [{command: 'true'}]\n")).ID)
}
