package e2e

import (
	"context"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// drillReport is the output of `narwhal drill --json`.
type drillReport struct {
	Nodes, Voters int
	Leader        struct{ Detected, Dispatch drillTiming }
	Runner        struct{ Detected, Rerun drillTiming }
	Partition     struct{ Detected, Dispatch drillTiming }

	Builds, Lost, Doubled, Disturbed, Diverged int
}

type drillTiming struct {
	N   int     `json:"n"`
	Max float64 `json:"max_s"`
}

func (d drillReport) check(t *testing.T, builds int) {
	t.Helper()
	if d.Builds != builds || d.Lost != 0 || d.Doubled != 0 || d.Disturbed != 0 || d.Diverged != 0 {
		t.Errorf("want %d builds and no lost, doubled or disturbed build and no diverged node: %+v", builds, d)
	}
}

func runDrill(t *testing.T, env []string, args ...string) (d drillReport) {
	t.Helper()
	out, stderr, code := cli(t, env, append([]string{"drill", "--json", "--running", "5", "--queued", "40"}, args...)...)
	if code != 0 {
		t.Fatalf("exit status %d: %s%s", code, out, stderr)
	}
	if err := json.Unmarshal([]byte(out), &d); err != nil {
		t.Fatalf("%s: %v", out, err)
	}
	return d
}

// TestLocalDrill runs a drill that starts its own cluster on a private network.
func TestLocalDrill(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Fatal("network partitions require root")
	}
	d := runDrill(t, nil, "--local", "3", "--partition", "--runner-kills", "0")
	d.check(t, 2*45)
	if d.Nodes != 3 || d.Voters != 3 || d.Leader.Dispatch.N != 1 || d.Leader.Dispatch.Max <= 0 ||
		d.Partition.Dispatch.N != 1 || d.Partition.Dispatch.Max <= 0 {
		t.Errorf("%+v", d)
	}
}

// TestDrill runs a drill on an existing cluster. It must be refused until every node allows drills.
func TestDrill(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags})
	env := []string{"NARWHAL_ADDR=" + tc.Nodes[0].API, "NARWHAL_TOKEN=" + tc.Nodes[0].Token}
	for _, n := range tc.Nodes[1:] {
		n.Args = []string{"--allow-drill"}
		must(t, n.Stop())
		must(t, n.Start(deadline(t, waitTimeout)))
	}
	settle(t, tc)
	for _, tt := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"drill"}, 2, "--yes"},
		{[]string{"drill", "--yes", "--partition"}, 2, "--local"},
		{[]string{"drill", "--local", "2"}, 2, "--local 2"},
		{[]string{"drill", "--yes"}, 1, "drills are not enabled on " + tc.Nodes[0].Name + ": start every node with --allow-drill"},
	} {
		if out, stderr, code := cli(t, env, tt.args...); code != tt.code || !strings.Contains(stderr, tt.want) {
			t.Errorf("%q: exit status %d, %s%s", tt.args, code, out, stderr)
		}
	}
	n := tc.Nodes[0]
	n.Args = []string{"--allow-drill"}
	must(t, n.Stop())
	must(t, n.Start(deadline(t, waitTimeout)))

	ctx, cancel := context.WithCancel(t.Context())
	var supervisor errgroup.Group
	supervisor.Go(func() error { return tc.Supervise(ctx) })
	t.Cleanup(func() {
		cancel()
		must(t, supervisor.Wait())
	})
	d := runDrill(t, env, "--yes", "--runner-down", "25s", "--leader-down", "1s")
	d.check(t, 2*45)
	if d.Leader.Dispatch.N != 1 || d.Runner.Rerun.N < 1 || d.Runner.Rerun.Max <= d.Leader.Dispatch.Max {
		t.Errorf("%+v", d)
	}
	if crashes := strings.Count(tc.Nodes[0].Log()+tc.Nodes[1].Log()+tc.Nodes[2].Log(), "crashing this process for a drill"); crashes != 2 {
		t.Errorf("the node logs record %d crashes, want 2", crashes)
	}
}
