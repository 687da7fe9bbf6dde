package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// followLogs follows a running job's log through a node that does not run the job. It then reads the finished log
// from every node.
func followLogs(t *testing.T, tc *testcluster.Cluster) {
	c, r := anyNode(t, tc), repository(t)
	gate := filepath.Join(t.TempDir(), "sign")
	created := trigger(t, c, r, commit(t, r, strings.ReplaceAll(smallJob+`
steps:
  - name: speak
    command: |
      echo before the sign
      while [ ! -e SIGN ]; do sleep 0.02; done
      echo after the sign, ünïcödé
      echo to stderr >&2
      printf 'without end of line'
  - name: last
    command: echo the last step
`, "SIGN", gate)))
	j := awaitRunning(t, c, created.ID, "build")
	other := tc.Nodes[slices.IndexFunc(tc.Nodes, func(n *testcluster.Node) bool { return n.ID != j.Node })]
	var text []string
	var partial string
	var end *api.LogStatus
	err := nodeClient(t, other).FollowLog(deadline(t, waitTimeout), j.ID, 0, func(e client.LogEvent) error {
		switch {
		case e.Problem != nil:
			return e.Problem
		case e.End != nil:
			end = e.End
		case e.Line != nil && e.Line.Partial:
			partial += e.Line.Text
		case e.Line != nil:
			text, partial = append(text, partial+e.Line.Text), ""
			if e.Line.Text == "before the sign" {
				return os.WriteFile(gate, nil, 0o600)
			}
		}
		return nil
	})
	must(t, err)
	if end == nil || end.Status != fsm.Passed {
		t.Errorf("the stream ended with %+v, want passed", end)
	}
	want := []string{"before the sign", "after the sign, ünïcödé", "to stderr", "without end of line", "the last step"}
	at := 0
	for _, line := range text {
		if at < len(want) && line == want[at] {
			at++
		}
	}
	if at != len(want) {
		t.Errorf("%q is missing or out of order in the stream:\n%s", want[at], strings.Join(text, "\n"))
	}
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Passed)
	for _, n := range tc.Nodes {
		if got := strings.Split(strings.TrimSuffix(rawLog(t, caughtUpClient(t, n, created.ID), j.ID), "\n"),
			"\n"); !slices.Equal(got, text) {
			t.Errorf("%s returned\n%s, but the stream had\n%s", n.Name, strings.Join(got, "\n"), strings.Join(text, "\n"))
		}
	}
	var none bytes.Buffer
	var p *api.Problem
	if err := c.ReadLog(deadline(t, waitTimeout), fsm.JobID{Build: created.ID, Seq: 99}, 0, &none); !errors.As(err,
		&p) || p.Status != 404 {
		t.Errorf("log of an unknown job: error = %v, want 404", err)
	}
}

// whyWaiting asks every node why jobs are waiting: two that no node can ever run, and one that is blocked by a
// dependency.
func whyWaiting(t *testing.T, tc *testcluster.Cluster) {
	c, r := anyNode(t, tc), repository(t)
	created := trigger(t, c, r, commit(t, r, smallJob+`
jobs:
  labels: {labels: {planet: mars}, steps: [{command: "true"}]}
  size: {resources: {cpu: 1000, memory: 16Mi}, steps: [{command: "true"}]}
  needs: {needs: [size], steps: [{command: "true"}]}
`))
	b := awaitBuild(t, c, created.ID, "its jobs exist", func(b api.Build) bool { return len(b.Jobs) == 4 })
	for _, tt := range []struct {
		job, message string
		code         fsm.ReasonCode
	}{
		{"labels", "planet=mars", fsm.ReasonLabels},
		{"size", "1000 CPU", fsm.ReasonCPU},
	} {
		for _, n := range tc.Nodes {
			await(t, fmt.Sprintf("%s to explain why job %s is waiting", n.Name, tt.job), func(ctx context.Context) (bool, error) {
				explanation, err := nodeClient(t, n).Why(ctx, job(t, b, tt.job).ID)
				if err != nil {
					return false, err
				}
				mismatch := fmt.Errorf("want one reason for each node, and one that no node can ever run the job: %+v", explanation)
				if explanation.Status != fsm.Queued || len(explanation.Reasons) != len(tc.Nodes)+1 || !explanation.Reasons[len(tc.Nodes)].Never {
					return false, mismatch
				}
				// a briefly silent node has a different reason
				return !slices.ContainsFunc(explanation.Reasons[:len(tc.Nodes)], func(r fsm.Reason) bool {
					return r.Code != tt.code || !r.Never || !strings.Contains(r.Message, tt.message)
				}), mismatch
			})
		}
	}
	explanation, err := c.Why(deadline(t, waitTimeout), job(t, b, "needs").ID)
	must(t, err)
	if explanation.Status != fsm.Blocked || len(explanation.Reasons) != 1 || explanation.Reasons[0].Code != fsm.ReasonBlocked ||
		!strings.Contains(explanation.Reasons[0].Message, "size") {
		t.Errorf("reasons for a blocked job: %+v", explanation)
	}
	_, err = c.CancelBuild(deadline(t, waitTimeout), created.ID)
	must(t, err)
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Canceled)
}
