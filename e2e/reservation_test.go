package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/release"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestReservedNodeUnderOldLeader adds a reserved node to a cluster of the first release, which does not know
// reservations. A job that asks for the node must stay queued, before and after the leader is upgraded.
func TestReservedNodeUnderOldLeader(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Binary: binaryOf(t, release.First), Nodes: 1})
	old, r := tc.Nodes[0], repository(t)
	reserved := tc.NewNode("--reserve-for", "other/**", "--no-voter")
	reserved.Binary, reserved.Join = binary, old.Node
	must(t, reserved.Start(deadline(t, waitTimeout)))
	settle(t, tc)

	c := nodeClient(t, old)
	b := trigger(t, c, r, commit(t, r, "jobs:\n  anywhere: {steps: [{command: 'true'}]}\n"+
		"  intruder: {labels: {node: "+reserved.Name+"}, steps: [{command: 'true'}]}\n"))
	intruder := fsm.JobID{Build: b.ID, Seq: 2}
	awaitReason(t, c, intruder, reserved.Name, fsm.ReasonDisk)

	must(t, old.Stop())
	old.Binary = binary
	must(t, old.Start(deadline(t, waitTimeout)))
	awaitReason(t, c, intruder, reserved.Name, fsm.ReasonReservedFor)
	if j, err := c.Job(deadline(t, waitTimeout), intruder); err != nil || len(j.Attempts) > 0 {
		t.Errorf("want a job without attempts, got %+v, error %v", j, err)
	}
	if out, stderr, _ := cli(t, nil, "nodes", "--addr", old.API, "--data-dir", old.Dir); !strings.Contains(out, "other/**") {
		t.Errorf("narwhal nodes does not show the reservation:\n%s%s", out, stderr)
	}
}

// awaitReason waits until the leader gives a reason why a job is not placed on a node.
func awaitReason(t *testing.T, c *client.Client, id fsm.JobID, node string, code fsm.ReasonCode) {
	t.Helper()
	await(t, "the reason "+string(code), func(ctx context.Context) (bool, error) {
		why, err := c.Why(ctx, id)
		if err != nil {
			return false, err
		}
		found := slices.ContainsFunc(why.Reasons, func(r fsm.Reason) bool { return r.Name == node && r.Code == code })
		return found, fmt.Errorf("%+v", why)
	})
}
