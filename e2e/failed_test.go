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

// TestShellInAFailedJob looks into jobs that have failed, in a container beside a service and
// in one that was made ahead, from another node and over a restart; and has a job that needs
// the room take it, with somebody inside.
func TestShellInAFailedJob(t *testing.T) {
	t.Parallel()
	l, e := dockerCluster(t, testcluster.Options{Nodes: 2, Args: []string{"--keep-failed", "10m", "--memory", "300Mi", "--cpu", "2"}})
	c, r := anyNode(t, l), repository(t)
	on, other := l.Nodes[0], l.Nodes[1]
	must(t, c.SetSecret(deadline(t, patience), r.Name, "PASSWORD", "hunter2"))
	file := func(step string) string {
		return "image: " + busyboxImage + "\nresources: {cpu: 250m, memory: 200Mi}\nlabels: {node: " + on.Name + "}\nsteps:\n  - " + step + "\n"
	}
	passes := func() {
		wantStatus(t, ended(t, c, trigger(t, c, r, commit(t, r, file("{command: 'true'}"))).ID), fsm.Passed)
	}
	fails := func(more string) fsm.JobID {
		b := ended(t, c, trigger(t, c, r, commit(t, r, file("{secrets: [PASSWORD], command: 'sleep 1000 & echo here > trace; echo there > /tmp/trace; exit 3'}")+more)).ID)
		wantStatus(t, b, fsm.Failed)
		return job(t, b, "build").ID
	}
	inside := func(id fsm.JobID, command ...string) (out, errs string, code int) {
		return cli(t, nil, append([]string{"shell", "--addr", other.API, "--data-dir", other.Dir, id.String(), "--"}, command...)...)
	}
	looks := func(id fsm.JobID) {
		t.Helper()
		const look = `cat trace /tmp/trace; ps | grep -c "sleep 100[0]"; cat /proc/*/environ 2>/dev/null | grep -c hunter; exit 7`
		if out, errs, code := inside(id, "sh", "-c", look); out != "here\nthere\n0\n0\n" || code != 7 {
			t.Fatalf("in job %s, a look gives %q and exits %d: %s", id, out, code, errs)
		}
	}
	cold := fails("services: [{name: db, image: " + busyboxImage + ", command: [sleep, \"600\"]}]\n")
	looks(cold)
	passes()
	await(t, "a container to be made ahead", func(context.Context) (bool, error) {
		waits, err := filepath.Glob(filepath.Join(on.Dir, "warm", "*", "sock", "warm.sock"))
		return len(waits) > 0, err
	})
	warm := fails("")
	if made := e.containers(t, warm); len(made) > 0 {
		t.Errorf("job %s has a container of its own: %s", warm, made[0].Name)
	}
	looks(warm)
	must(t, on.Stop())
	must(t, on.Start(deadline(t, patience)))
	settle(t, l)
	looks(cold)
	looks(warm)
	told, err := c.Timeline(deadline(t, patience), cold.Build)
	must(t, err)
	if n := len(slices.DeleteFunc(told.Moments, func(m api.Moment) bool { return m.What != "entered" || m.By == "" })); n != 2 {
		t.Errorf("the timeline tells of %d visits, want 2", n)
	}

	// Somebody stays, and a job comes that needs the room.
	for _, id := range []fsm.JobID{warm, cold} {
		sits := exec.CommandContext(deadline(t, patience), binary, "shell", "--addr", other.API, "--data-dir", other.Dir, id.String(), "--", "sh", "-c", "echo inside; sleep 1000")
		out, err := sits.StdoutPipe()
		must(t, err)
		must(t, sits.Start())
		if _, err := fmt.Fscanln(out, new(string)); err != nil {
			t.Fatalf("nobody sits in job %s: %v", id, err)
		}
		if id == warm {
			if _, errs, code := inside(cold, "true"); code == 0 || !strings.Contains(errs, "have all of the memory") {
				t.Errorf("two are let in where there is room for one: exit %d: %s", code, errs)
			}
		}
		passes()
		var exit *exec.ExitError
		if err := sits.Wait(); !errors.As(err, &exit) {
			t.Errorf("who sat in the way of a job left with %v", err)
		}
		if _, errs, code := inside(id, "true"); code == 0 || !strings.Contains(errs, "does not run on this node") {
			t.Errorf("what had to go is entered, with exit %d: %s", code, errs)
		}
	}
}
