package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	docker "github.com/moby/moby/client"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// startPrivateEngine starts a Docker engine for this test only, and a node that runs jobs on it.
func startPrivateEngine(t *testing.T, options ...string) (*testcluster.Engine, *docker.Client, *testcluster.Cluster) {
	t.Helper()
	needs.Docker(t)
	daemon, err := testcluster.StartEngine(deadline(t, waitTimeout), []string{busyboxImage}, options...)
	must(t, err)
	t.Cleanup(func() {
		if err := daemon.Close(); err != nil {
			t.Error(err)
		}
	})
	api, err := daemon.Client()
	must(t, err)
	t.Cleanup(func() { _ = api.Close() })
	return daemon, api, cluster(t, testcluster.Options{
		Nodes: 1, Executor: "docker", Args: []string{"--docker-socket", daemon.Socket(), "--warm", "0"},
	})
}

// TestEngineRestarts kills and restarts an engine that has live-restore enabled. Jobs must keep running, and their
// logs must be complete.
func TestEngineRestarts(t *testing.T) {
	t.Parallel()
	daemon, _, tc := startPrivateEngine(t, "--live-restore")
	c, r := anyNode(t, tc), repository(t)
	var file strings.Builder
	file.WriteString(inBusybox + "jobs:\n")
	for i := range 3 {
		fmt.Fprintf(&file, "  j%d:\n    steps:\n      - command: 'i=0; while [ $i -lt 40 ] || [ ! -e go ]; do echo line $i; i=$((i+1)); sleep 0.1; done; echo \"$i lines\"'\n", i)
	}
	created := trigger(t, c, r, commit(t, r, file.String()))
	var workspaces []string // one for each job
	for i := range 3 {
		j := awaitRunning(t, c, created.ID, fmt.Sprintf("j%d", i))
		awaitLog(t, c, j.ID, "line 3\n")
		workspaces = append(workspaces, workspace(tc.Nodes[0], j))
	}
	daemon.Kill()
	must(t, os.WriteFile(filepath.Join(workspaces[0], "go"), nil, 0o644)) // one job ends while the engine is down
	awaitLog(t, c, fsm.JobID{Build: created.ID, Seq: 1}, " lines\n")
	must(t, daemon.Start(deadline(t, waitTimeout)))
	for _, dir := range workspaces[1:] {
		must(t, os.WriteFile(filepath.Join(dir, "go"), nil, 0o644))
	}
	b := awaitEnd(t, c, created.ID)
	wantStatus(t, b, fsm.Passed)
	for _, j := range b.Jobs {
		if j.Kind != fsm.KindRun {
			continue
		}
		text := "\n" + logText(t, c, j.ID)
		if n := strings.Count(text, "\nline "); len(j.Attempts) != 1 || !hasNumberedLines(text, n) ||
			!strings.Contains(text, fmt.Sprintf("\n%d lines\n", n)) {
			t.Errorf("log of %s after %d attempts:\n%s", j.Name, len(j.Attempts), text)
		}
	}
}

// TestUserNamespaces uses an engine that maps root in a container to an unprivileged host user. Checkout, caches and
// artifacts must work as usual.
func TestUserNamespaces(t *testing.T) {
	t.Parallel()
	_, _, tc := startPrivateEngine(t, testcluster.RemapUsers)
	c, r := anyNode(t, tc), repository(t)
	sha, err := r.Commit("files", map[string]string{"given/file": "checked out\n", "narwhal.yml": inBusybox + `
jobs:
  make:
    cache: [{key: k, paths: [kept]}]
    artifacts: {paths: [dist/]}
    steps:
      - command: |
          id -u; cat given/file; echo "root is $(awk '{print $2}' /proc/self/uid_map)"
          stat -c 'owner %u, mode %a' given/file
          mkdir -p dist kept; echo program > dist/app; echo kept > kept/file; echo changed > given/file; chown 5:5 dist/app
  use:
    needs: [make]
    steps: [{command: 'cat dist/app'}]
`})
	must(t, err)
	created := trigger(t, c, r, sha)
	b := awaitEnd(t, c, created.ID)
	wantStatus(t, b, fsm.Passed)
	wantLogLines(t, c, job(t, b, "make").ID, "0", "checked out", "root is 231072", "owner 0, mode 644")
	wantLogLines(t, c, job(t, b, "use").ID, "program")

	// The test's engine runs with --iptables=false.
	status, err := c.Status(deadline(t, waitTimeout))
	must(t, err)
	if e := status.Members[0].Engine; e == nil || !strings.Contains(strings.Join(e.Warnings, "\n"), "iptables=false") {
		t.Errorf("engine warnings: %+v", e)
	}
}

// TestFrozenJobs freezes jobs, so that they cannot enforce their own timeout. The leader must end them, and no
// container may remain.
func TestFrozenJobs(t *testing.T) {
	t.Parallel()
	tc, e := dockerCluster(t, testcluster.Options{Nodes: 1})
	c, r := anyNode(t, tc), repository(t)
	const hangs = "{timeout: 30s, steps: [{command: 'echo up; sleep 600'}]}\n"
	created := trigger(t, c, r, commit(t, r, inBusybox+"jobs:\n  paused: "+hangs+"  stopped: "+hangs))
	for name, freeze := range map[string]func(id string, pid int) error{
		"paused": func(id string, _ int) error {
			_, err := e.api.ContainerPause(deadline(t, waitTimeout), id, docker.ContainerPauseOptions{})
			return err
		},
		"stopped": func(_ string, pid int) error { return syscall.Kill(pid, syscall.SIGSTOP) },
	} {
		found := e.container(t, awaitRunning(t, c, created.ID, name).ID)
		must(t, freeze(found.ID, found.State.Pid))
	}
	var b api.Build // the leader acts a minute after the timeout
	must(t, c.FollowBuild(deadline(t, time.Minute+waitTimeout), created.ID, func(latest api.Build) error { b = latest; return nil }))
	for _, name := range []string{"paused", "stopped"} {
		if j := job(t, b, name); j.Status != fsm.Failed || j.Cause != fsm.CauseTimeout || len(j.Attempts) != 1 {
			t.Errorf("%s: want a timeout: %s", name, summarize(b))
		}
	}
	for _, j := range b.Jobs {
		await(t, "the containers to be removed",
			func(ctx context.Context) (bool, error) { return len(e.containers(t, j.ID)) == 0, nil })
	}
}
