package compat

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	// deployWorkflow runs only on a worker. It holds a deployment, which needs an output and a secret.
	deployWorkflow = `
on: {push: , schedule: [{cron: "0 3 29 2 *"}]}
jobs:
  version:
    runs-on: office
    outputs: {number: "${{ steps.print.outputs.number }}"}
    steps: [{id: print, run: 'echo number=7 >> "$GITHUB_OUTPUT"'}]
  deploy:
    runs-on: office
    needs: version
    environment: production
    steps: [{run: 'test "${{ needs.version.outputs.number }} ${{ secrets.PASSWORD }}" = "7 ` + secretValue + `"'}]
`
	// poolFormat is a pool whose machines are files in a directory. They never join, and outlast destroy.
	poolFormat = `
  %[1]s:
    trust: [repository]
    repos: [unbuilt/*]
    size: {cpu: 1, memory: 1Gi}
    min: 1
    max: 1
    create: touch "%[2]s/$NARWHAL_MACHINE"
    list: ls "%[2]s"
    destroy: "true"
`
)

// workerProject has the kinds of data that the third release added: a workflow, a worker and a pool. The worker keeps
// the release's binary, and runs until the test ends.
type workerProject struct {
	repo      *testcluster.Repository
	held      api.Build
	machine   string
	responses recordings
}

func createWorkerProject(ctx context.Context, t *testing.T, n *node, name string) *workerProject {
	t.Helper()
	repo, err := newRepository("workflows/" + name)
	must(t, err)
	_, err = repo.Commit("Start", map[string]string{".github/workflows/deploy.yml": deployWorkflow})
	must(t, err)
	p := &workerProject{repo: repo, machine: addPool(ctx, t, n, name)}

	settings := map[string]string{"workflows": "true", "runs-on": "office label.site=office cpu=1 memory=256Mi"}
	options := api.RepoOptions{Settings: settings}
	_, err = n.client.AddRepo(ctx, api.NewRepo{Name: repo.Name, CloneURL: repo.URL(), RepoOptions: options})
	must(t, err)
	must(t, n.client.SetSecret(ctx, repo.Name, "PASSWORD", secretValue))
	onMain := api.RestrictionChange{Refs: []string{"main"}}
	rules := api.EnvironmentChange{RestrictionChange: onMain, Approvers: []string{"admin"}}
	_, err = n.client.SetEnvironment(ctx, repo.Name, "production", rules)
	must(t, err)

	token, err := n.client.CreateWorkerToken(ctx, api.NewWorkerToken{
		Name: name, Trust: []fsm.TrustLevel{fsm.TrustProtected}, Repos: []string{repo.Name},
		Labels: map[string]string{"site": "office"},
	}, client.NewKey())
	must(t, err)
	worker, err := n.cluster.NewWorker(n.API, token.Secret)
	must(t, err)
	must(t, worker.Start(ctx))

	p.held, err = p.buildUntilHeld(ctx, n)
	must(t, err)

	p.responses = recordings{
		"workers":           {path: "/workers", has: string(worker.ID), ignore: "alive used"},
		"machine token":     {path: "/worker-tokens", has: p.machine},
		"held workflow":     {path: fmt.Sprint("/builds/", p.held.ID), has: `"number":"7"`, ignore: "reason"},
		"workflow schedule": {path: "/schedules?repo=" + repo.Name, has: "deploy.yml"},
	}
	return p
}

// addPool restarts a node with another pool, and returns the name of its machine.
func addPool(ctx context.Context, t *testing.T, n *node, name string) (machine string) {
	t.Helper()
	machines := t.TempDir()
	n.pools += fmt.Sprintf(poolFormat, name, machines)
	file := filepath.Join(t.TempDir(), "pools.yml")
	must(t, os.WriteFile(file, []byte("pools:"+n.pools), 0o600))

	must(t, n.Stop())
	n.Args = []string{"--pools-file", file}
	must(t, start(ctx, n.Node))

	must(t, testcluster.Await(ctx, "a machine", func(context.Context) (bool, error) {
		files, err := os.ReadDir(machines)
		if len(files) > 0 {
			machine = files[0].Name()
		}
		return machine != "", err
	}))
	return machine
}

func (p *workerProject) buildUntilHeld(ctx context.Context, n *node) (api.Build, error) {
	sha, err := p.repo.Commit("Change", nil)
	if err != nil {
		return api.Build{}, err
	}

	commit := api.NewBuild{Repo: p.repo.Name, CloneURL: p.repo.URL(), SHA: sha, Ref: "refs/heads/main"}
	build, err := n.client.CreateBuild(ctx, commit, client.NewKey())
	if err != nil {
		return build, err
	}
	return awaitHeld(ctx, n, build.ID)
}

// use adds the data that does not work to lost. The worker runs a job that the release has planned, and new ones.
func (p *workerProject) use(ctx context.Context, n *node, lost losses) {
	lost.check("pool", p.findMachine(ctx, n))

	_, err := deploy(ctx, n, p.held)
	lost.check("stored job on the worker", err)

	build, err := p.buildUntilHeld(ctx, n)
	if err == nil {
		_, err = deploy(ctx, n, build)
	}
	lost.check("new jobs on the worker", err)
}

// findMachine reads the state, because the API does not name a pool's machines.
func (p *workerProject) findMachine(ctx context.Context, n *node) error {
	state, err := n.state(ctx)
	if err != nil {
		return err
	}

	for _, pool := range state.Pools() {
		if len(pool.Machines) == 1 && pool.Machines[0].Name == p.machine {
			return nil
		}
	}
	return errors.New("no pool has the machine " + p.machine)
}
