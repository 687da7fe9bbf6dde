package node_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// clientAs creates an admin token with the given name, and returns a client that sends it to n.
func clientAs(t *testing.T, n *testnode.Node, name string) *client.Client {
	t.Helper()
	token, err := n.Client(t).CreateToken(testnode.Context(t), api.NewToken{Name: name, Role: fsm.RoleAdmin}, name)
	must(t, err)
	return (&testnode.Node{API: n.API, Token: token.Secret}).Client(t)
}

// wantAudited checks the events of an action, oldest first. Each has the form "ACTOR: TARGET".
func wantAudited(t *testing.T, c *testnode.Cluster, action fsm.AuditAction, want ...string) {
	t.Helper()
	log, err := c.Client(t).Audit(testnode.Context(t), 0, 200)
	must(t, err)
	var got []string
	for _, e := range slices.Backward(log.Deeds) {
		if e.Did == action {
			got = append(got, e.By+": "+e.On)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s events = %q, want %q", action, got, want)
	}
}

func auditName(n *testnode.Node) string { return n.Config.Name + " (" + string(n.ID) + ")" }

// TestBackupIsAudited downloads backups with and without a quorum.
func TestBackupIsAudited(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	c := testnode.Start(t, 3, nil)
	n := c.Nodes[2]
	alice := clientAs(t, n, "alice")
	for _, withFiles := range []bool{false, true} {
		_, body, err := alice.Backup(testnode.Context(t), withFiles)
		must(t, err)
		must(t, body.Close())
	}
	_, err := alice.Copy(testnode.Context(t))
	must(t, err)
	wantAudited(t, c, fsm.AuditSnapshotDownloaded, "alice: state and history", "alice: state, history and files")

	c.Nodes[0].Stop(t)
	c.Nodes[1].Stop(t)
	status, text := getText(t, n, "/api/v1/snapshot?stale&history")
	if _, _, err := fsm.RestorePrefix(strings.NewReader(text)); status != http.StatusOK || err != nil {
		t.Errorf("without a quorum: status %d, error %v", status, err)
	}
	if !strings.Contains(n.Log(), "action=snapshot_downloaded by=admin") {
		t.Error("the node did not log the download that it could not record")
	}
}

// TestLeaveIsAudited makes a witness and the first node leave.
func TestLeaveIsAudited(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	c := testnode.Start(t, 3, func(cfg *node.Config) {
		if cfg.Name == "n3" {
			cfg.Cluster.Role = cluster.RoleVoterOnly
		}
	})
	var want []string
	for _, n := range []*testnode.Node{c.Nodes[2], c.Nodes[0]} {
		caller := "operator-" + n.Config.Name
		_, err := clientAs(t, n, caller).Leave(testnode.Context(t))
		must(t, err)
		n.Stop(t)
		want = append(want, caller+": "+auditName(n))
	}
	wantAudited(t, c, fsm.AuditLeaveStarted, want...)
	wantAudited(t, c, fsm.AuditNodeLeft, want...)
}
