package node_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// Jobs run on every node throughout a rotation. The jobs that start after it need the secret and an earlier artifact.
func TestKeyRotationWithRunningJobs(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	cluster, ctx := testnode.Start(t, 3, nil), testnode.Context(t)
	connect := func(n *testnode.Node, token string) *client.Client {
		c, err := client.New(client.Config{Addrs: []string{n.API}, Token: token})
		must(t, err)
		return c
	}
	created, err := cluster.Client(t).CreateToken(ctx, api.NewToken{Name: "ops", Role: fsm.RoleAdmin}, client.NewKey())
	must(t, err)
	c := connect(cluster.Nodes[1], created.Secret)
	must(t, c.SetSecret(ctx, "", "KEY", "swordfish"))

	release, pipeline := filepath.Join(t.TempDir(), "release"), smallJobs+"jobs:\n"
	for i := 1; i <= 3; i++ {
		pipeline += fmt.Sprintf(`
  during%[1]d:
    labels: {node: n%[1]d}
    secrets: [KEY]
    artifacts: {paths: [out]}
    steps: [{command: 'until test -e %[3]s; do sleep 0.1; done; test "$KEY" = swordfish; touch out'}]
  after%[1]d:
    labels: {node: n%[2]d}
    needs: [during%[1]d]
    secrets: [KEY]
    steps: [{command: 'test "$KEY" = swordfish; test -e out'}]
`, i, i%3+1, release)
	}
	repo, err := localcluster.NewRepository(filepath.Join(t.TempDir(), "repository"), "acme/api")
	must(t, err)
	b, err := c.CreateBuild(ctx, api.NewBuild{
		Repo: repo.Name, CloneURL: repo.URL(), SHA: commit(t, repo, pipeline), Ref: "refs/heads/main",
	}, client.NewKey())
	must(t, err)
	for i := 1; i <= 3; i++ {
		waitJobRunning(t, c, b.ID, fmt.Sprint("during", i))
	}

	_, err = c.RotateKeys(ctx, client.NewKey())
	must(t, err)
	testnode.Await(t, "the rotation to finish", func(ctx context.Context) (bool, error) {
		keys, err := c.Keys(ctx)
		return err == nil && keys.Rotation.Phase == fsm.RotationFinished, err
	})
	must(t, os.WriteFile(release, nil, 0o600))
	b = waitBuild(t, c, b.ID)
	wantStatus(t, b, fsm.Passed)
	for _, j := range b.Jobs {
		if j, err := c.Job(ctx, j.ID); err != nil || len(j.Attempts) != 1 {
			t.Errorf("job %s has %d attempts, want 1; error: %v", j.Name, len(j.Attempts), err)
		}
	}

	for _, n := range cluster.Nodes {
		_, err := n.Client(t).Tokens(ctx)
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Status != http.StatusUnauthorized {
			t.Errorf("%s responds to the old admin token with %v", n.Config.Name, err)
		}
		token, err := os.ReadFile(filepath.Join(n.Config.DataDir, "api-token"))
		must(t, err)
		_, err = connect(n, strings.TrimSpace(string(token))).Tokens(ctx)
		must(t, err)
		token, err = os.ReadFile(filepath.Join(n.Config.DataDir, "join-token"))
		if err != nil || strings.TrimSpace(string(token)) == cluster.Nodes[1].Config.Cluster.Token {
			t.Errorf("%s has no new join token; error: %v", n.Config.Name, err)
		}
	}
}
