package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestContainerPool scales the shipped pool of containers from zero to ten machines and back. The leader is killed while
// all of them are busy.
func TestContainerPool(t *testing.T) {
	t.Parallel()
	const jobs = 10
	pipeline := "jobs:\n"
	for i := range jobs {
		pipeline += fmt.Sprintf("  job%d:\n    labels: {pool: containers}\n"+
			"    steps: [{command: 'until [ -e /finish ]; do sleep 0.5; done; echo finished'}]\n", i)
	}
	r := repository(t)
	sha := commit(t, r, pipeline)
	file, err := filepath.Abs("../docs/pools/containers.yml")
	must(t, err)
	image := workerImage(t)
	containers := func() []string {
		return strings.Fields(dockerCLI(t, "ps", "--all", "--quiet", "--filter", "ancestor="+image))
	}
	t.Cleanup(func() {
		for _, id := range containers() {
			t.Logf("container %s remains:\n%s", id, dockerCLI(t, "logs", "--tail", "20", id))
			dockerCLI(t, "rm", "--force", id)
		}
	})
	tc := cluster(t, testcluster.Options{
		Args: []string{"--plan-only", "--pools-file", file}, Env: []string{"POOL_IMAGE=" + image, "POOL_NETWORK=host"},
	})
	awaitPool(t, tc, "an empty pool", func(p api.Pool) bool { return p.Demand == 0 })

	b := trigger(t, anyNode(t, tc), r, sha)
	await(t, "the pool as a reason", func(ctx context.Context) (bool, error) {
		why, err := anyNode(t, tc).Why(ctx, fsm.JobID{Build: b.ID, Seq: jobs})
		return err == nil && strings.Contains(fmt.Sprint(why.Reasons), "waiting for a machine of pool containers"), err
	})
	awaitPool(t, tc, "ten busy machines", func(p api.Pool) bool { return p.Busy == jobs && p.Demand == jobs })
	for i := range jobs {
		awaitRunning(t, anyNode(t, tc), b.ID, fmt.Sprint("job", i))
	}

	old := leader(t, tc)
	must(t, old.Kill())
	leader(t, tc)
	must(t, old.Start(deadline(t, waitTimeout)))
	for _, id := range containers() {
		dockerCLI(t, "exec", "--detach", id, "touch", "/finish")
	}
	b = awaitEnd(t, anyNode(t, tc), b.ID)
	wantStatus(t, b, fsm.Passed)
	p := awaitPool(t, tc, "no machines", func(p api.Pool) bool { return p.Demand+p.Starting+p.Busy+p.Idle+p.Stopping == 0 })

	creates := 0
	for _, n := range tc.Nodes {
		creates += strings.Count(n.Log(), "command=create")
		if strings.Contains(n.Log(), "NWW1-") {
			t.Errorf("the log of %s has a worker token", n.Name)
		}
	}
	if left := containers(); len(left) > 0 || creates != jobs || p.MachineHours <= 0 || len(p.Errors) > 0 {
		t.Errorf("create ran %d times, and %d containers remain; the pool is %+v", creates, len(left), p)
	}
	if log := withoutCommands(logText(t, anyNode(t, tc), job(t, b, "job0").ID)); !strings.Contains(log, "finished") {
		t.Errorf("after its machine is gone, the log of a job is %q", log)
	}
	out, stderr, _ := cli(t, nil, "pools", "--addr", old.API, "--data-dir", old.Dir)
	if !strings.Contains(strings.Join(strings.Fields(out), " "), "containers 0 10 0 0 0 0 0") {
		t.Errorf("narwhal pools printed:\n%s%s", out, stderr)
	}
}

func awaitPool(t *testing.T, tc *testcluster.Cluster, description string, done func(api.Pool) bool) (p api.Pool) {
	t.Helper()
	await(t, description, func(ctx context.Context) (bool, error) {
		pools, err := anyNode(t, tc).Pools(ctx)
		if err != nil || len(pools) != 1 {
			return false, err
		}
		p = pools[0]
		return done(p), fmt.Errorf("%+v", p)
	})
	return p
}

// workerImage returns an image with git and narwhal.
func workerImage(t *testing.T) string {
	t.Helper()
	needs.Docker(t, "debian")
	holder := dockerCLI(t, "create", debianImage)
	defer dockerCLI(t, "rm", holder)
	dockerCLI(t, "cp", binary, holder+":/usr/local/bin/narwhal")
	image := dockerCLI(t, "commit", holder)
	t.Cleanup(func() { dockerCLI(t, "rmi", image) })
	return image
}

func dockerCLI(t *testing.T, args ...string) string {
	t.Helper()
	needs.Docker(t)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 2*time.Minute) // it also runs in cleanups
	defer cancel()
	out, err := exec.CommandContext(ctx, "docker", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("docker %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}
