package e2e

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestShellInFailedJob opens shells in two failed jobs, one with a service and one in a pre-warmed container. It
// connects through another node, before and after a restart. A new job that needs the memory must then evict the
// failed job, even while a shell is open in it.
func TestShellInFailedJob(t *testing.T) {
	t.Parallel()
	tc, e := dockerCluster(t, testcluster.Options{Nodes: 2, Args: []string{"--keep-failed", "10m", "--memory", "300Mi", "--cpu", "2"}})
	c, r := anyNode(t, tc), repository(t)
	runner, other := tc.Nodes[0], tc.Nodes[1]
	must(t, c.SetSecret(deadline(t, waitTimeout), r.Name, "PASSWORD", "hunter2"))
	file := func(step string) string {
		return "image: " + busyboxImage + "\nresources: {cpu: 250m, memory: 200Mi}\nlabels: {node: " + runner.Name + "}\nsteps:\n  - " + step + "\n"
	}
	runPassing := func() {
		wantStatus(t, awaitEnd(t, c, trigger(t, c, r, commit(t, r, file("{command: 'true'}"))).ID), fsm.Passed)
	}
	runFailing := func(more string) fsm.JobID {
		b := awaitEnd(t, c, trigger(t, c, r, commit(t, r,
			file("{secrets: [PASSWORD], command: 'sleep 1000 & echo here > trace; echo there > /tmp/trace; exit 3'}")+more)).ID)
		wantStatus(t, b, fsm.Failed)
		return job(t, b, "build").ID
	}
	runShell := func(id fsm.JobID, command ...string) (out, stderr string, code int) {
		return cli(t, nil, append([]string{"shell", "--addr", other.API, "--data-dir", other.Dir, id.String(), "--"}, command...)...)
	}
	inspect := func(id fsm.JobID) {
		t.Helper()
		const script = `cat trace /tmp/trace; ps | grep -c "sleep 100[0]"; cat /proc/*/environ 2>/dev/null | grep -c hunter; exit 7`
		if out, stderr, code := runShell(id, "sh", "-c", script); out != "here\nthere\n0\n0\n" || code != 7 {
			t.Fatalf("shell in job %s printed %q and exited with %d: %s", id, out, code, stderr)
		}
	}
	cold := runFailing("services: [{name: db, image: " + busyboxImage + ", command: [sleep, \"600\"]}]\n")
	inspect(cold)
	runPassing()
	await(t, "a pre-warmed container", func(context.Context) (bool, error) {
		sockets, err := filepath.Glob(filepath.Join(runner.Dir, "warm", "*", "sock", "warm.sock"))
		return len(sockets) > 0, err
	})
	warm := runFailing("")
	if kept := e.container(t, warm); kept.Config.Labels["narwhal.role"] != "warm" {
		t.Errorf("job %s did not use the pre-warmed container: %s", warm, kept.Name)
	}
	inspect(warm)
	must(t, runner.Stop())
	must(t, runner.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	inspect(cold)
	inspect(warm)
	timeline, err := c.Timeline(deadline(t, waitTimeout), cold.Build)
	must(t, err)
	if n := len(slices.DeleteFunc(timeline.Moments, func(m api.TimelineEvent) bool { return m.What != "entered" || m.By == "" })); n != 2 {
		t.Errorf("the timeline records %d shell sessions, want 2", n)
	}

	// Keep a shell open, and start a job that needs the memory.
	for _, id := range []fsm.JobID{warm, cold} {
		session := exec.CommandContext(deadline(t, waitTimeout), binary, "shell", "--addr", other.API,
			"--data-dir", other.Dir, id.String(), "--", "sh", "-c", "echo inside; sleep 1000")
		out, err := session.StdoutPipe()
		must(t, err)
		must(t, session.Start())
		if _, err := fmt.Fscanln(out, new(string)); err != nil {
			t.Fatalf("the shell in job %s did not start: %v", id, err)
		}
		if id == warm {
			if _, stderr, code := runShell(cold, "true"); code == 0 || !strings.Contains(stderr, "have reserved the node's memory") {
				t.Errorf("want a second shell rejected for lack of memory; exit status %d: %s", code, stderr)
			}
		}
		runPassing()
		var exit *exec.ExitError
		if err := session.Wait(); !errors.As(err, &exit) {
			t.Errorf("the evicted shell exited with %v, want a non-zero status", err)
		}
		if _, stderr, code := runShell(id, "true"); code == 0 || !strings.Contains(stderr, "is not running on this node") {
			t.Errorf("want a shell in the evicted job rejected; exit status %d: %s", code, stderr)
		}
	}
}
