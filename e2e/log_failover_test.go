package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestLogStreamSurvivesFailures follows a growing log with a client that was given only one node's address. That
// node crashes, and then the job's node crashes. The stream must continue with the replicated part of the log and
// then with the second attempt, with no line missing or repeated.
func TestLogStreamSurvivesFailures(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Nodes: 5, Args: fastFlags})
	r, dir := repository(t), t.TempDir()
	gate, countFile := filepath.Join(dir, "sign"), filepath.Join(dir, "count")
	sha := commit(t, r, strings.NewReplacer("SIGN", gate, "COUNT", countFile).Replace(smallJob+`
steps:
  - command: |
      i=0
      while [ ! -e SIGN ]; do i=$((i+1)); echo "line $i of attempt $NARWHAL_ATTEMPT"; echo $i > COUNT.$NARWHAL_ATTEMPT; sleep 0.02; done
`))
	leaderNode := leader(t, tc)
	c := anyNode(t, tc)
	known, err := c.Nodes(deadline(t, waitTimeout))
	must(t, err)
	var runner *testcluster.Node // a non-voter, so that two crashes leave a quorum
	for _, n := range tc.Nodes {
		if slices.ContainsFunc(known, func(v api.Node) bool { return v.ID == n.ID && v.Role != "voter" }) {
			runner = n
		}
	}
	var build fsm.BuildID
	count := func(attempt int) int {
		data, err := os.ReadFile(countFile + "." + strconv.Itoa(attempt))
		n, errN := strconv.Atoi(strings.TrimSpace(string(data)))
		if err != nil || errN != nil { // the file is being written
			return 0
		}
		return n
	}
	awaitLines := func(attempt, lines int) {
		t.Helper()
		await(t, fmt.Sprintf("attempt %d to print", attempt), func(context.Context) (bool, error) {
			return count(attempt) >= lines, fmt.Errorf("it printed %d lines", count(attempt))
		})
	}
	withOnlyNode(t, tc, runner, func() {
		build = trigger(t, c, r, sha).ID
		awaitLines(1, 10)
	})
	id := fsm.JobID{Build: build, Seq: 1}

	lines := make(chan api.LogLine, 1<<16)
	followed := make(chan error, 1)
	var end *api.LogStatus
	reader := nodeClient(t, leaderNode)
	go func() {
		defer close(lines)
		followed <- reader.FollowLog(deadline(t, waitTimeout), id, 0, func(e client.LogEvent) error {
			if e.Line != nil && e.Line.Step >= 0 {
				lines <- *e.Line
			}
			if e.End != nil {
				end = e.End
			}
			return nil
		})
	}()
	<-lines
	must(t, leaderNode.Crash())
	awaitLines(1, count(1)+50)
	printed := count(1)
	awaitLogReplica(t, tc, id, fmt.Sprintf("line %d of attempt 1\n", printed))
	must(t, runner.Crash())
	awaitLines(2, 10)
	must(t, os.WriteFile(gate, nil, 0o600))

	next := map[int]int{1: 2, 2: 1} // line 1 was read above
	for line := range lines {
		want := fmt.Sprintf("line %d of attempt %d", next[line.Attempt], line.Attempt)
		if line.Text != want {
			t.Fatalf("streamed line = %q, want %q", line.Text, want)
		}
		next[line.Attempt]++
	}
	must(t, <-followed)
	if end == nil || end.Status != fsm.Passed || end.Attempt != 2 {
		t.Errorf("the stream ended with %+v", end)
	}
	if next[1]-1 < printed {
		t.Errorf("streamed %d lines of attempt 1, but %d were replicated before its node crashed", next[1]-1, printed)
	}
	if next[2]-1 != count(2) {
		t.Errorf("streamed %d lines of attempt 2, want %d", next[2]-1, count(2))
	}

	// A later reader gets at least the same lines.
	for _, n := range tc.Nodes {
		if !n.Running() {
			continue
		}
		var text strings.Builder
		must(t, nodeClient(t, n).ReadLog(deadline(t, waitTimeout), id, 1, &text))
		if got := strings.Count(text.String(), "of attempt 1\n"); got < printed {
			t.Errorf("%s returned %d lines of attempt 1, want at least %d", n.Name, got, printed)
		}
	}
}

// awaitLogReplica waits until a running node has a replica of the log of the job's first attempt that contains text.
func awaitLogReplica(t *testing.T, tc *testcluster.Cluster, id fsm.JobID, text string) {
	t.Helper()
	await(t, fmt.Sprintf("a log replica that contains %q", text), func(context.Context) (bool, error) {
		for _, n := range tc.Nodes {
			copies, err := filepath.Glob(filepath.Join(n.Dir, "copies", id.String()+"-1-*"))
			must(t, err)
			for _, path := range copies {
				if data, err := os.ReadFile(path); err == nil && n.Running() && strings.Contains(string(data), text) {
					return true, nil
				}
			}
		}
		return false, errors.New("no running node has one")
	})
}
