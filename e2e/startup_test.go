package e2e

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestUnreadableRaftLog starts a node whose Raft log cannot be read. It must log the reason and exit with a status
// after which systemd does not restart it.
func TestUnreadableRaftLog(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Nodes: 1})
	n := tc.Nodes[0]
	must(t, n.Stop())
	f, err := os.OpenFile(filepath.Join(n.Dir, "raft", "raft.db"), os.O_WRONLY, 0)
	must(t, err)
	_, err = f.Write(make([]byte, 8<<10)) // both meta pages
	must(t, errors.Join(err, f.Close()))
	must(t, n.Launch())
	await(t, "the process to exit", func(context.Context) (bool, error) { return !n.Running(), nil })
	var exit *exec.ExitError
	if !errors.As(n.Exit(), &exit) || exit.ExitCode() != 78 {
		t.Errorf("the node exited with %v, want status 78", n.Exit())
	}
	if !strings.Contains(n.Log(), "damaged") || !strings.Contains(n.Log(), "raft.db") {
		t.Error("the node's log does not name the damaged file")
	}
}

// TestLeaveCanceled asks the only voter to leave, and cancels the request before another node has become a voter.
// The node must remain a working member.
func TestLeaveCanceled(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Nodes: 2})
	n := leader(t, tc)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := nodeClient(t, n).Leave(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("leave returned %v before it was canceled", err)
	}
	c := anyNode(t, tc)
	withOnlyNode(t, tc, n, func() {
		r := repository(t)
		b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: \"true\"}]\n")).ID)
		wantStatus(t, b, fsm.Passed)
		if a := job(t, b, "build").Attempts; len(a) != 1 || a[0].Node != n.ID {
			t.Errorf("the job did not run on the node that stayed: %s", summarize(b))
		}
	})
}
