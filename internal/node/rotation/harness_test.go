package rotation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/replica"
	"github.com/codepr/narwhal/secret"
)

// testCluster is a cluster with real Raft, gossip and TLS on an in-memory network. It must run under synctest.
type testCluster struct {
	t       *testing.T
	network *cluster.Memory
	nodes   []*testNode

	mu      sync.Mutex
	pauseAt string         // the event at which the next leader stops working
	paused  chan *testNode // receives that leader
}

// testNode is one host. The fields from Cluster on belong to its current or last process.
type testNode struct {
	c   *testCluster
	ip  string
	cfg cluster.Config
	// fullIn is the phase in which the node cannot write its key files, if any.
	fullIn atomic.Pointer[fsm.RotationPhase]

	*cluster.Cluster
	replica  *replica.Replica
	proposer *replica.Proposer
	box      *secret.Box
	cancel   context.CancelFunc
	loops    sync.WaitGroup
	exited   chan error
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t *testing.T, condition string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(5 * time.Minute); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", condition)
		}
	}
}

// newTestCluster starts a cluster whose state has one sealed value of each kind.
func newTestCluster(t *testing.T, size int) *testCluster {
	t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist's goroutines outlive their node
	c := &testCluster{t: t, network: cluster.NewMemory(), paused: make(chan *testNode, 1)}
	for i := range size {
		n := c.newNode()
		if i > 0 {
			n.cfg.Join, n.cfg.Token = []string{c.nodes[0].ip}, c.nodes[0].Token()
		}
		must(t, n.start())
		c.nodes = append(c.nodes, n)
	}
	await(t, "all voters and members", func() bool {
		voters := slices.DeleteFunc(c.nodes[0].Stats().Servers, func(s cluster.ServerStats) bool { return !s.Voter })
		return (size < 3 || len(voters) == 3) && len(c.nodes[0].Members()) == size
	})
	target := fsm.NotificationTarget{Name: fsm.WebhookTargetName("chat"), Kind: fsm.KindWebhook, URL: "http://chat.test"}
	target.Sealed = c.seal("", target.SealedFor())
	c.propose(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	c.propose(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: target}})
	c.propose(setSecret("KEY", c.seal("acme/api", "KEY")))
	c.propose(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Repo: "acme/**", Set: []fsm.SettingValue{
		{Name: "hidden", Sealed: c.seal("acme/**", fsm.SealedSetting("hidden"))}, {Name: "plain", Value: "text"},
	}}})
	return c
}

func setSecret(name string, sealed []byte) fsm.Command {
	return fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Repo: "acme/api", Name: name, Sealed: sealed}}}
}

// seal encrypts the text "value of NAME" with the leader's key.
func (c *testCluster) seal(repo, name string) []byte {
	sealed, err := c.leader().box.Seal(repo, name, "value of "+name)
	must(c.t, err)
	return sealed
}

func (c *testCluster) newNode() *testNode {
	ip := fmt.Sprintf("10.0.0.%d", len(c.nodes)+1)
	return &testNode{c: c, ip: ip, cfg: cluster.Config{
		DataDir: filepath.Join(c.t.TempDir(), ip), Network: c.network.Host(ip), Offer: cluster.NodeInfo{Name: ip},
	}}
}

func (n *testNode) start() (err error) {
	t, log := n.c.t, slog.New(slog.NewTextHandler(n.c.t.Output(), nil)).With("host", n.ip)
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel, n.replica, n.exited = cancel, replica.New(), make(chan error, 1)
	cfg := n.cfg
	cfg.OnKeys = func(id cluster.Identity) error {
		if r, ok := n.replica.State().KeyRotation(); ok && n.Stats().State == "leader" {
			n.reach(ctx, "during "+string(r.Phase))
		}
		if phase := n.fullIn.Load(); phase != nil && *phase == phaseOf(&id) {
			return syscall.ENOSPC
		}
		return errors.Join(ctx.Err(), n.box.SetKeys(id.APISecret, id.DecryptionSecrets()...))
	}
	if n.Cluster, err = cluster.Open(cfg, n.replica, log); err != nil {
		return err
	}
	if err := n.Join(ctx); err != nil {
		n.Close()
		return err
	}
	id := n.Identity()
	n.box, err = secret.New(id.APISecret)
	must(t, errors.Join(err, n.box.SetKeys(id.APISecret, id.DecryptionSecrets()...)))
	n.proposer = replica.NewProposer(n.Cluster, time.Now, nil)
	rotator := &Rotator{
		Cluster: n.Cluster, Watch: n.replica.Watch, Proposer: pausingProposer{n.proposer, n}, Secrets: n.box, Log: log,
	}
	n.loops.Go(func() { n.exited <- n.Run(ctx) })
	n.loops.Go(func() { _ = n.proposer.Run(ctx) })
	n.loops.Go(func() {
		_ = n.WhileLeader(ctx, func(ctx context.Context, _ uint64) error { return rotator.Lead(ctx) })
	})
	t.Cleanup(n.stop)
	<-n.Ready()
	return nil
}

// phaseOf returns the phase of a rotation that leads to a node's keys.
func phaseOf(id *cluster.Identity) fsm.RotationPhase {
	switch {
	case id.NextKeys != nil:
		return fsm.RotationDistributing
	case id.PreviousKeys != nil:
		return fsm.RotationActivating
	}
	return fsm.RotationRetiring
}

func (n *testNode) stop() {
	n.cancel()
	n.loops.Wait()
}

// crash stops the node without letting it send anything.
func (n *testNode) crash() {
	n.c.network.Partition(func(from, to string) bool { return from == n.ip || to == n.ip })
	n.stop()
	n.c.network.Partition(nil)
}

// reach blocks until ctx is done if the test has asked to pause at this event.
func (n *testNode) reach(ctx context.Context, event string) {
	if n.c.shouldPause(event) {
		n.c.paused <- n
		<-ctx.Done()
	}
}

func (c *testCluster) shouldPause(event string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	pause := c.pauseAt == event
	if pause {
		c.pauseAt = ""
	}
	return pause
}

// pausingProposer reports the events "before PHASE" and "after PHASE" around each change to the rotation.
type pausingProposer struct {
	*replica.Proposer
	node *testNode
}

func (p pausingProposer) Propose(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	p.node.reach(ctx, "before "+string(c.UpdateKeyRotation.Phase))
	if err := ctx.Err(); err != nil {
		return fsm.Result{}, err
	}
	defer p.node.reach(ctx, "after "+string(c.UpdateKeyRotation.Phase))
	return p.Proposer.Propose(ctx, c)
}

func (c *testCluster) leader() (leader *testNode) {
	c.t.Helper()
	await(c.t, "a leader", func() bool {
		for _, leader = range c.nodes {
			if leader.Stats().State == "leader" && leader.VerifyLeader(c.t.Context()) == nil {
				return true
			}
		}
		return false
	})
	return leader
}

// follower returns a node that is not the leader, and that holds the Raft log or not.
func (c *testCluster) follower(voter bool) *testNode {
	leader := c.leader()
	return c.nodes[slices.IndexFunc(c.nodes, func(n *testNode) bool { return n != leader && n.HasLog() == voter })]
}

func (c *testCluster) propose(command fsm.Command) {
	c.t.Helper()
	_, err := c.leader().proposer.Propose(c.t.Context(), command)
	must(c.t, err)
}

// startRotation starts a rotation for all nodes but the offline ones. If pauseAt is not empty, the leader stops
// working at that event, and is sent to c.paused.
func (c *testCluster) startRotation(pauseAt string, offline ...*testNode) {
	c.mu.Lock()
	c.pauseAt = pauseAt
	c.mu.Unlock()
	start := fsm.StartKeyRotation{ID: time.Now().String()}
	for _, n := range c.nodes {
		node := fsm.RotationNode{ID: fsm.NodeID(n.Identity().NodeID), Name: n.ip, Addr: n.ip + ":" + cluster.DefaultPort}
		if slices.Contains(offline, n) {
			start.Offline = append(start.Offline, node)
		} else {
			start.Nodes = append(start.Nodes, node)
		}
	}
	c.propose(fsm.Command{StartKeyRotation: &start})
}

func (c *testCluster) rotation() *fsm.KeyRotation {
	r, _ := c.leader().replica.State().KeyRotation()
	return r
}

func (c *testCluster) awaitEnd(want fsm.RotationPhase) *fsm.KeyRotation {
	c.t.Helper()
	await(c.t, "the end of the rotation", func() bool { return c.rotation().Phase.Ended() })
	r := c.rotation()
	if r.Phase != want {
		c.t.Fatalf("the rotation is %s (%s), want %s", r.Phase, r.Reason, want)
	}
	return r
}

// wantKeys checks that all nodes come to accept only the keys with this fingerprint and see each other, and that these
// keys decrypt every sealed value.
func (c *testCluster) wantKeys(fingerprint string) {
	c.t.Helper()
	for _, n := range c.nodes {
		await(c.t, n.ip+" to use only the keys "+fingerprint, func() bool {
			id := n.Identity()
			down := func(m cluster.Member) bool { return m.State != cluster.Alive }
			return len(id.AcceptedKeys()) == 1 && id.CurrentKeys().Fingerprint() == fingerprint &&
				len(slices.DeleteFunc(slices.Clone(n.Members()), down)) == len(c.nodes)
		})
	}
	box, err := secret.New(c.leader().Identity().APISecret)
	must(c.t, err)
	await(c.t, "all values to use the current key", func() bool {
		values := slices.Collect(c.leader().replica.State().SealedValues())
		return len(values) >= 3 && !slices.ContainsFunc(values, func(v fsm.SealedValue) bool {
			text, _ := box.Open(v.Repo, v.SealedFor, v.Sealed)
			return text != "value of "+v.SealedFor
		})
	})
	must(c.t, c.leader().replica.State().Verify())
}
