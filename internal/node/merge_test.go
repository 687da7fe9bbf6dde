package node_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// mergePipeline has a job for each of two nodes. The job "again" always fails, so that it can be re-run.
const mergePipeline = `clone: {merge: true}
jobs:
  first: {labels: {node: %s}, steps: [{command: 'git rev-parse HEAD HEAD^1 && test -f from-main'}]}
  again: {labels: {node: %s}, steps: [{command: 'git rev-parse HEAD HEAD^1 && false'}]}
  head: {clone: {merge: false}, steps: [{command: 'git rev-parse HEAD'}]}
  release: {when: {event: tag}, steps: [{command: 'true'}]}
`

// TestMergeBuilds builds pull requests of a connected forge on two nodes, and checks their commit statuses.
func TestMergeBuilds(t *testing.T) {
	needs.Time(t)
	cluster := testnode.Start(t, 2, nil)
	fake := &forgetest.Forge{Kind: "gitea", Token: forgeToken, Projects: []string{"acme/api"}}
	fx := &connectFixture{Forge: fake.Start(t), node: cluster.Nodes[0], c: cluster.Client(t), api: "acme/api"}
	pipeline := fmt.Sprintf(mergePipeline, cluster.Nodes[0].Config.Name, cluster.Nodes[1].Config.Name)
	commitTo := func(branch, name, text string) string {
		return fx.Commit(t, fx.api, branch, map[string]string{name: text})
	}
	commitTo("main", "narwhal.yml", smallJobs+pipeline)
	commitTo("feature", "shared", "feature")
	commitTo("main", "from-main", "x")
	base := commitTo("main", "narwhal.yml", smallJobs+pipeline+"  added: {steps: [{command: 'true'}]}\n")
	if !fx.connect(t, api.NewConnection{Token: forgeToken}).Forge.JobStatuses {
		t.Error("a new connection has no job statuses")
	}
	fx.add(t)

	b := fx.pullRequest(t, 1, pipeline)
	wantStatus(t, b, fsm.Failed)
	for _, name := range []string{"first", "again"} {
		if id := findJob(t, b, name).ID; !logHasLine(t, fx.c, id, b.Merge.SHA) || !logHasLine(t, fx.c, id, base) {
			t.Errorf("job %s did not check out the merge %+v with the base %s", name, b.Merge, base)
		}
	}
	if !logHasLine(t, fx.c, findJob(t, b, "head").ID, b.SHA) {
		t.Error("the job with merge: false did not check out the head")
	}
	fx.awaitStatuses(t, b.SHA, map[string]string{
		"": "failure", "/first": "success", "/again": "failure", "/head": "success", "/release": "success", "/added": "success",
	})

	commitTo("main", "shared", "main")
	rerun := fx.retry(t, b.ID, api.Retry{Failed: true})
	if rerun.Merge != b.Merge || !logHasLine(t, fx.c, findJob(t, rerun, "again").ID, b.Merge.SHA) {
		t.Errorf("the re-run has the merge %+v, want %+v", rerun.Merge, b.Merge)
	}
	retry := fx.retry(t, b.ID, api.Retry{})
	wantStatus(t, retry, fsm.Errored)
	if !strings.Contains(retry.Reason, "merge conflict with main in shared") || len(retry.Jobs[0].Attempts) != 1 {
		t.Errorf("the retry ended with %q after %d attempts", retry.Reason, len(retry.Jobs[0].Attempts))
	}
	testnode.Await(t, "the conflict's status", func(context.Context) (bool, error) {
		return slices.ContainsFunc(fx.Statuses(b.SHA), func(s forgetest.Status) bool {
			return s.State == "error" && strings.Contains(s.Description, "merge conflict")
		}), nil
	})
}

func (fx *connectFixture) retry(t *testing.T, id fsm.BuildID, opts api.Retry) api.Build {
	t.Helper()
	b, err := fx.c.RetryBuildWith(testnode.Context(t), id, opts, client.NewKey())
	must(t, err)
	return waitBuild(t, fx.c, b.ID)
}

// awaitStatuses waits until a commit has exactly these states, by the suffix of the status's name.
func (fx *connectFixture) awaitStatuses(t *testing.T, sha string, want map[string]string) {
	t.Helper()
	testnode.Await(t, fmt.Sprint("the statuses ", want), func(context.Context) (bool, error) {
		got := map[string]string{}
		for _, s := range fx.Statuses(sha) {
			got[strings.TrimPrefix(s.Context, "narwhal/pull_request")] = s.State
		}
		return maps.Equal(got, want), nil
	})
}
