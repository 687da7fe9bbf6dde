package node_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

const trivialPipeline = smallJobs + "steps: [{command: 'true'}]\n"

// These patterns match log records of catch-up by their attributes.
var (
	refsRecorded  = regexp.MustCompile(`part=heads.* heads=\d`)               // the first listing of a remote's refs
	remoteChecked = regexp.MustCompile(`part=heads remotes=1 not_answered=0`) // a successful check of the only remote
)

// waitLog waits until the log of one of the nodes matches pattern.
func waitLog(t *testing.T, nodes []*testnode.Node, pattern *regexp.Regexp) {
	t.Helper()
	testnode.Await(t, "a log record that matches "+pattern.String(), func(context.Context) (bool, error) {
		found := slices.ContainsFunc(nodes, func(n *testnode.Node) bool { return pattern.MatchString(n.Log()) })
		return found, errors.New("no node has logged one")
	})
}

// wantSecondBuild waits for the cluster's second build, and checks that it is the only new one and passes for sha.
func wantSecondBuild(t *testing.T, c *testnode.Cluster, sha string) {
	t.Helper()
	api := c.Leader(t).Client(t)
	var ids []fsm.BuildID
	testnode.Await(t, "the missed push to be built", func(context.Context) (bool, error) {
		ids = buildIDs(t, api)
		return len(ids) == 2, fmt.Errorf("builds: %v", ids)
	})
	if b := waitBuild(t, api, ids[1]); b.SHA != sha || b.Status != fsm.Passed {
		t.Errorf("want commit %s to pass, got commit %s in %s", sha, b.SHA, describe(b))
	}
}
