package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// TestIncludesAndPipelines builds a directory of pipelines that includes a file of another private repository.
func TestIncludesAndPipelines(t *testing.T) {
	needs.Time(t)
	cluster := testnode.Start(t, 1, nil)
	fake := &forgetest.Forge{Kind: "gitea", Token: forgeToken, Projects: []string{"acme/api", "acme/lib"}}
	fx := &connectFixture{fake.Start(t), cluster.Nodes[0], cluster.Client(t), "acme/api", "acme/lib"}
	ctx := testnode.Context(t)
	const template = "inputs: {word: }\njobs: {test: {steps: [{command: 'echo \"%s ${inputs.word}\"'}]}}"
	pinned := fx.Commit(t, fx.lib, "main", map[string]string{"ci/go.yml": fmt.Sprintf(template, "pinned")})
	fx.Commit(t, fx.lib, "main", map[string]string{"ci/go.yml": fmt.Sprintf(template, "newer")})
	fx.Commit(t, fx.api, "main", map[string]string{
		".narwhal/_small.yml": smallJobs,
		".narwhal/docs.yml":   "when: {event: tag}\n" + passes,
		".narwhal/web.yml":    smallJobs + "jobs: {test: {needs: [api/test], steps: [{command: 'false'}]}}",
	})
	fx.connect(t, api.NewConnection{Token: forgeToken})
	must(t, fx.c.ChangeForge(ctx, fx.address(), api.ForgeChange{JobStatuses: new(false)}))
	fx.add(t)
	_, err := fx.c.AddRepo(ctx, api.NewRepo{CloneURL: fx.lib})
	must(t, err)

	var builds fsm.BuildID
	build := func(allow, ref string) api.Build {
		t.Helper()
		options := api.RepoOptions{Settings: map[string]string{"allow-include": allow}}
		_, err := fx.c.ChangeRepo(ctx, fx.lib, api.RepoChange{RepoOptions: options})
		must(t, err)
		builds++
		fx.Commit(t, fx.api, "feature", map[string]string{".narwhal/api.yml": fmt.Sprintf(
			"include: [.narwhal/_small.yml, {repo: acme/lib, ref: %q, path: ci/go.yml, inputs: {word: $(id)}}] # %d", ref, builds)})
		fx.OpenPullRequest(t, fx.api, "feature", int(builds))
		return waitBuild(t, fx.c, builds)
	}
	if b := build("other/*", pinned); b.Status != fsm.Errored || !strings.Contains(b.Reason, "allow-include=acme/api") {
		t.Errorf("without permission: %s: %s", b.Status, b.Reason)
	}
	if b := build("acme/*", "main"); b.Status != fsm.Errored || !strings.Contains(b.Reason, "no such tag") {
		t.Errorf("with a branch: %s: %s", b.Status, b.Reason)
	}
	b := build("acme/*", pinned)
	wantStatus(t, b, fsm.Failed)
	if !logHasLine(t, fx.c, findJob(t, b, "api/test").ID, "pinned $(id)") {
		t.Error("the job did not run the pinned template with the literal input")
	}
	fx.awaitStatuses(t, b.SHA, map[string]string{"": "failure", "/api": "success", "/docs": "success", "/web": "failure"})
	file, err := fx.c.PipelineFile(ctx, b.ID)
	if err != nil || file.Path != ".narwhal/" || !strings.Contains(file.Content, "--- # .narwhal/docs.yml\nwhen:") {
		t.Errorf("pipeline file = %+v, %v", file, err)
	}
}
