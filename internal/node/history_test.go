package node_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// archiveBuild starts and cancels builds of another repository until every running voter has archived a build, which
// must be the only one so far. The nodes must have a HistoryWindow of 1.
func archiveBuild(t *testing.T, c *testnode.Cluster, id fsm.BuildID) {
	t.Helper()
	nodes := c.Client(t)
	awaitSealedLogs(t, c, id) // a late seal would recall the build
	other, err := nodes.CreateBuild(testnode.Context(t), api.NewBuild{
		Repo: "other/repo", CloneURL: "file:///nonexistent/other/repo.git", SHA: strings.Repeat("1", 40),
	}, "other")
	must(t, err)
	_, err = nodes.CancelBuild(testnode.Context(t), other.ID)
	must(t, err)
	awaitState(t, c, "the build to be archived", func(state *fsm.State) bool {
		_, inState := state.Build(id)
		return !inState
	})
}

// awaitSealedLogs waits until the state has the sealed logs of a build's passed and failed jobs.
func awaitSealedLogs(t *testing.T, c *testnode.Cluster, id fsm.BuildID) {
	t.Helper()
	awaitState(t, c, "the logs to be sealed", func(state *fsm.State) bool {
		for j := range state.Jobs(id) {
			if a, ok := j.Current(); ok && a.Log == nil && (j.Status == fsm.Passed || j.Status == fsm.Failed) {
				return false
			}
		}
		return true
	})
}

// awaitState waits until the cluster's replicated state meets a condition.
func awaitState(t *testing.T, c *testnode.Cluster, condition string, check func(*fsm.State) bool) {
	t.Helper()
	nodes := c.Client(t)
	testnode.Await(t, condition, func(ctx context.Context) (bool, error) {
		_, body, err := nodes.Snapshot(ctx)
		if err != nil {
			return false, err
		}
		defer func() { _ = body.Close() }()
		state, err := fsm.Restore(body)
		return err == nil && check(state), err
	})
}

func getText(t *testing.T, n *testnode.Node, path string) (status int, text string) {
	t.Helper()
	req, err := http.NewRequestWithContext(testnode.Context(t), http.MethodGet, n.API+path, nil)
	must(t, err)
	req.Header.Set("Authorization", "Bearer "+n.Token)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	must(t, err)
	return resp.StatusCode, string(body)
}

// TestArchivedBuildIsServed archives a failed build on a single node, reads it through every route, and reruns it.
func TestArchivedBuildIsServed(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	c := testnode.Start(t, 1, func(cfg *node.Config) { cfg.Cluster.HistoryWindow = 1 })
	n, nodes := c.Nodes[0], c.Client(t)
	b := runBuild(t, nodes, smallJobs+`
artifacts: {paths: [result], when: always}
steps: [{command: "echo hello; echo an artifact > result; exit 1"}]
`)
	archiveBuild(t, c, b.ID)
	for path, want := range map[string]string{
		"/api/v1/builds?status=failed":                b.SHA,
		"/api/v1/builds/1":                            b.SHA,
		"/api/v1/builds/1/events":                     "event: end",
		"/api/v1/builds/1/timeline":                   `"accepted"`,
		"/api/v1/builds/1/tests":                      `"build":1`,
		"/api/v1/builds/1/inputs":                     `"inputs"`,
		"/api/v1/jobs?build=1&status=failed":          `"1.1"`,
		"/api/v1/jobs/1.1":                            `"failed"`,
		"/api/v1/jobs/1.1/why":                        "already ended",
		"/api/v1/jobs/why?jobs=1.1":                   "already ended",
		"/api/v1/jobs/1.1/logs":                       "hello",
		"/api/v1/jobs/1.1/logs/stream":                "hello",
		"/api/v1/jobs/1.1/artifacts/file?path=result": "an artifact",
		"/api/v1/repos/" + b.Repo:                     `"builds":1`,
		"/api/v1/status":                              `"kept":2`,
		"/badges/" + b.Repo + ".svg":                  "failed",
		"/cc.xml":                                     "Failure",
		"/?q=" + b.SHA[:7]:                            "/builds/1",
		"/builds/1":                                   b.SHA[:7],
		"/jobs/1.1/log":                               "hello",
	} {
		if status, text := getText(t, n, path); status != http.StatusOK || !strings.Contains(text, want) {
			t.Errorf("GET %s: status %d, want 200 with %q:\n%.600s", path, status, want, text)
		}
	}

	token, err := nodes.CreateToken(testnode.Context(t), api.NewToken{Name: "other", Role: fsm.RoleDeveloper, Repos: []string{"other/*"}}, "")
	must(t, err)
	scoped := &testnode.Node{API: n.API, Token: token.Secret}
	for _, path := range []string{"/api/v1/builds/1", "/api/v1/jobs/1.1/logs", "/api/v1/builds", "/api/v1/jobs", "/cc.xml"} {
		if _, text := getText(t, scoped, path); strings.Contains(text, b.Repo) || strings.Contains(text, "hello") {
			t.Errorf("GET %s shows the build to a token for another repository:\n%.600s", path, text)
		}
	}

	rerun, err := nodes.RetryBuildWith(testnode.Context(t), b.ID, api.Retry{Failed: true}, "rerun")
	must(t, err)
	if plan := findJob(t, waitBuild(t, nodes, rerun.ID), fsm.PlanName); plan.TakenFrom == nil {
		t.Error("the rerun did not reuse the plan of the archived build")
	}
}

// TestHistorySurvivesNodeLoss deletes a voter's segments, and then loses both holders of an archived build's files, one
// after the other.
func TestHistorySurvivesNodeLoss(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	c := testnode.Start(t, 5, func(cfg *node.Config) {
		cfg.Cluster.HistoryWindow, cfg.Storage.Repair.After = 1, time.Second
	})
	b := runBuild(t, c.Client(t), artifactPipeline)
	waitTwoReplicas(t, c)
	archiveBuild(t, c, b.ID)
	var holders []*testnode.Node
	for _, n := range c.Nodes {
		if len(archives(t, n)) > 0 {
			holders = append(holders, n)
		}
	}

	wiped := c.Nodes[0] // it created the cluster, so it is a voter; the holders may be non-voters, which store no history
	hasSegment := func(context.Context) (bool, error) {
		files, err := filepath.Glob(filepath.Join(wiped.Config.DataDir, "history", "*.segment"))
		return len(files) > 0, err
	}
	testnode.Await(t, "the segment to be stored", hasSegment)
	wiped.Stop(t)
	must(t, os.RemoveAll(filepath.Join(wiped.Config.DataDir, "history")))
	wiped.Start(t)
	testnode.Await(t, "the segment to be fetched", hasSegment)

	for _, lost := range holders {
		c.WaitReady(t) // a lost voter must be replaced first, or the next loss could end the quorum
		lost.Stop(t)
		testnode.Await(t, "two replicas of the archive", func(context.Context) (bool, error) {
			count := 0
			for _, n := range c.Running() {
				count += len(archives(t, n))
			}
			return count >= 2, fmt.Errorf("found %d", count)
		})
		waitTwoReplicas(t, c)
	}
	wantReadableEverywhere(t, c, findJob(t, b, "build").ID)
	list, err := c.Client(t).Builds(testnode.Context(t), client.Filter{Repo: b.Repo})
	if must(t, err); len(list.Builds) != 1 {
		t.Errorf("the repository has %d builds, want 1", len(list.Builds))
	}
}
