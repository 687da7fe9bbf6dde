package node_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// TestReplacedRepository moves a repository away at the forge, and gives its path to another one. The plan jobs run on a
// node without the state.
func TestReplacedRepository(t *testing.T) {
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
