package node_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// TestReplacedRepository moves a repository away at the forge, and gives its path to another one. The plan jobs run on a
// node without the state.
func TestReplacedRepository(t *testing.T) {
	needs.Time(t)
	c := testnode.Start(t, 2, func(cfg *node.Config) {
		cfg.Cluster.Role = map[string]cluster.Role{"n1": cluster.RoleVoterOnly, "n2": cluster.RoleNoVoter}[cfg.Name]
	})
	fake := (&forgetest.Forge{Kind: "gitea", Token: forgeToken, Projects: []string{"acme/api", "acme/lib"}}).Start(t)
	fx, ctx := &connectFixture{Forge: fake, c: c.Nodes[0].Client(t), api: "acme/api", lib: "acme/lib"}, testnode.Context(t)
	nightly := smallJobs + "schedule: [{cron: '0 0 1 1 *'}]\n"
	original := fx.Commit(t, fx.api, "main", map[string]string{"narwhal.yml": nightly + passes})
	fx.Commit(t, fx.lib, "main", map[string]string{"narwhal.yml": nightly + "steps: [{command: 'echo other'}]\n"})
	fx.connect(t, api.NewConnection{Token: forgeToken})
	fx.add(t)
	start := func() api.Build {
		b, err := fx.c.CreateBuild(ctx, api.NewBuild{Repo: fx.api}, client.NewKey())
		must(t, err)
		return waitBuild(t, fx.c, b.ID)
	}
	wantStatus(t, start(), fsm.Passed)
	schedules, err := fx.c.Schedules(ctx, fx.api)
	if err != nil || len(schedules) != 1 {
		t.Fatalf("schedules = %+v, %v", schedules, err)
	}

	fx.Rename(t, fx.api, fx.api+"-moved")
	fx.Rename(t, fx.lib, fx.api)
	scheduled, err := fx.c.RunSchedule(ctx, schedules[0].ID, client.NewKey())
	must(t, err)
	scheduled = waitBuild(t, fx.c, scheduled.ID)
	for _, b := range []api.Build{scheduled, start()} {
		if b.Status != fsm.Errored || !strings.Contains(b.Reason, "is now another repository") || len(b.Jobs[0].Attempts) != 1 {
			t.Errorf("%s build: %s", b.Event, describe(b))
		}
	}
	if scheduled.SHA != original {
		t.Errorf("the scheduled build has commit %s, want %s", scheduled.SHA, original)
	}
}

// The forge confirms each commit of an included tag once, so a refusal fails no later build.
func TestIncludedTagIsConfirmedOnce(t *testing.T) {
	needs.Time(t)
	c := testnode.Start(t, 1, nil)
	fake := (&forgetest.Forge{Kind: "gitea", Token: forgeToken, Projects: []string{"acme/api", "acme/lib", "other/lib"}}).Start(t)
	fx := &connectFixture{Forge: fake, c: c.Client(t), api: "acme/api", lib: "acme/lib"}
	fx.Commit(t, fx.api, "main", map[string]string{"README": "api"})
	for _, project := range []string{fx.lib, "other/lib"} {
		fx.SetTag(t, project, "v1", fx.Commit(t, project, "main", map[string]string{
			"go.yml": "jobs: {test: {steps: [{command: 'echo " + project + "'}]}}",
		}))
	}
	fx.connect(t, api.NewConnection{Token: forgeToken})
	fx.add(t)
	_, err := fx.c.AddRepo(testnode.Context(t), api.NewRepo{CloneURL: fx.lib, RepoOptions: api.RepoOptions{
		Settings: map[string]string{"allow-include": fx.api},
	}})
	must(t, err)
	build := func(number int) api.Build {
		return fx.pullRequest(t, number, fmt.Sprintf("include: [{repo: acme/lib, ref: v1, path: go.yml}] # %d", number))
	}
	wantStatus(t, build(1), fsm.Passed)
	fx.Override(func(w http.ResponseWriter) { w.WriteHeader(http.StatusUnauthorized) })
	wantStatus(t, build(2), fsm.Passed)
	fx.Override(nil)
	fx.Rename(t, fx.lib, "acme/moved")
	fx.Rename(t, "other/lib", fx.lib)
	if b := build(3); b.Status != fsm.Errored || !strings.Contains(b.Reason, "is now another repository") {
		t.Errorf("with another repository's tag: %s", describe(b))
	}
}

func TestOnlyKnownCommitsAreBuiltDuringOutage(t *testing.T) {
	c := testnode.Start(t, 1, nil)
	fake := (&forgetest.Forge{Kind: "gitea", Token: forgeToken, Projects: []string{"acme/api", "acme/lib"}}).Start(t)
	fx := &connectFixture{Forge: fake, c: c.Client(t), api: "acme/api", lib: "acme/lib"}
	for _, project := range []string{fx.api, fx.lib} {
		fx.Commit(t, project, "main", map[string]string{"narwhal.yml": smallJobs + passes, "README": project})
	}
	fx.connect(t, api.NewConnection{Token: forgeToken})
	fx.add(t)
	start := func() fsm.BuildID {
		b, err := fx.c.CreateBuild(testnode.Context(t), api.NewBuild{Repo: fx.api}, client.NewKey())
		must(t, err)
		return b.ID
	}
	wantStatus(t, waitBuild(t, fx.c, start()), fsm.Passed)

	fx.Override(func(w http.ResponseWriter) { w.WriteHeader(http.StatusServiceUnavailable) })
	wantStatus(t, waitBuild(t, fx.c, start()), fsm.Passed)

	fx.Rename(t, fx.api, "acme/moved")
	fx.Rename(t, fx.lib, fx.api)
	id := start()
	var b api.Build
	testnode.Await(t, "the first attempt", func(ctx context.Context) (_ bool, err error) {
		b, err = fx.c.Build(ctx, id)
		return err == nil && len(b.Jobs[0].Attempts) > 0 && b.Jobs[0].Attempts[0].Status.Terminal(), err
	})
	if len(b.Jobs) > 1 || b.Status.Terminal() {
		t.Errorf("the build of an unknown commit does not wait: %s", describe(b))
	}
}
