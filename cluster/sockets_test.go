package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// loopbackConfig returns a node configuration with loopback sockets and short intervals.
func loopbackConfig(t testing.TB, name string, join ...*node) Config {
	cfg := Config{
		DataDir: filepath.Join(t.TempDir(), name), Bind: "127.0.0.1:0", Offer: NodeInfo{Name: name, CPU: 2000},
		HeartbeatTimeout: time.Second, Reconcile: 50 * time.Millisecond, StabilizationTime: 100 * time.Millisecond,
		ProbeInterval: 500 * time.Millisecond, ProbeTimeout: 250 * time.Millisecond, // long enough to keep the leader on a busy host
	}
	for _, n := range join {
		cfg.Join, cfg.Token = append(cfg.Join, n.Addr().String()), n.Token()
	}
	return cfg
}

const waitTimeout = 2 * time.Minute

func threeNodes(t testing.TB) (a, b, c *node) {
	a = start(t, loopbackConfig(t, "a"))
	b = start(t, loopbackConfig(t, "b", a))
	c = start(t, loopbackConfig(t, "c", a))
	for _, n := range []*node{a, b, c} {
		n.waitForVoters(3, waitTimeout)
	}
	return a, b, c
}

// applyOnLeader applies an entry on the leader and returns that node. It retries if leadership moves, which can
// happen on a busy host.
func applyOnLeader(t *testing.T, text string, nodes ...*node) *node {
	t.Helper()
	for {
		leader := waitForLeader(t, waitTimeout, nodes...)
		_, _, err := leader.Apply(t.Context(), []byte(text))
		if err == nil {
			return leader
		}
		if !errors.Is(err, ErrNotLeader) {
			t.Fatalf("apply %q: %v", text, err)
		}
	}
}

func TestBootstrapAndJoin(t *testing.T) {
	a := start(t, loopbackConfig(t, "a"))
	a.waitFor("leadership", waitTimeout, func(s Snapshot) bool { return s.HasLeader && s.Leader.ID == a.nodeID })
	a.mustApply("one")
	b := start(t, loopbackConfig(t, "b", a))
	b.waitFor("the leader by gossip", waitTimeout, func(s Snapshot) bool { return s.HasLeader && s.Leader.ID == a.nodeID })
	b.waitFor("the Raft log", waitTimeout, func(Snapshot) bool { return b.HasLog() })
	if got := a.voters(); len(got) != 1 {
		t.Errorf("two nodes have voters %v, want one", got)
	}
	if s := a.Stats().Tolerance; !strings.Contains(s, "not fault tolerant") {
		t.Errorf("two nodes: %q", s)
	}
	c := start(t, loopbackConfig(t, "c", b)) // any member can handle a join
	for _, n := range []*node{a, b, c} {
		n.waitForVoters(3, waitTimeout)
		n.waitFor("all members", waitTimeout, func(s Snapshot) bool { return len(s.Members) == 3 })
		n.waitFor("the entry", waitTimeout, func(Snapshot) bool { return slices.Equal(n.journal.all(), []string{"one"}) })
	}
	if _, _, err := b.Apply(t.Context(), []byte("x")); !errors.Is(err, ErrNotLeader) {
		t.Errorf("Apply on a follower = %v, want ErrNotLeader", err)
	}
	index, result, err := a.Apply(t.Context(), []byte("two"))
	if err != nil || result != 2 || index == 0 {
		t.Errorf("apply: index %d, result %v, %v", index, result, err)
	}
	if a.Identity().ClusterID != c.Identity().ClusterID || string(a.Identity().APISecret) != string(c.Identity().APISecret) {
		t.Error("the nodes do not share the cluster's identity")
	}
}

func TestWrongTokenIsRefused(t *testing.T) {
	a := start(t, loopbackConfig(t, "a"))
	id := a.Identity()
	tok := id.token()
	tok.secret = make([]byte, secretSize)
	cfg := loopbackConfig(t, "b", a)
	cfg.Token = tok.String()
	b := open(t, cfg)
	defer b.Close()
	for range maxWrongTokens {
		if err := b.Join(t.Context()); !errors.Is(err, ErrTokenRefused) || !strings.Contains(err.Error(), "the token was refused") {
			t.Fatalf("join with a wrong secret: %v", err)
		}
	}
	// Further attempts are rate-limited, even with the right token.
	b.Cluster.cfg.Token = a.Token()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := b.Join(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Join after too many wrong tokens = %v, want a timeout", err)
	}
	if id := b.Identity(); id.NodeID != "" {
		t.Errorf("rejected node has identity %s", id.NodeID)
	}
}

func TestJoinWithOtherClustersToken(t *testing.T) {
	a, x := start(t, loopbackConfig(t, "a")), start(t, loopbackConfig(t, "x"))
	cfg := loopbackConfig(t, "b", a)
	cfg.Token = x.Token()
	b := open(t, cfg)
	defer b.Close()
	err := b.Join(t.Context())
	if !errors.Is(err, ErrWrongCluster) || !strings.Contains(err.Error(), a.Identity().ClusterID) {
		t.Errorf("join with another cluster's token: %v", err)
	}
}

// freePort returns a loopback address with no listener.
func freePort(t *testing.T) string {
	t.Helper()
	probe, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = probe.Close() }()
	return probe.Addr().String()
}

func TestJoinItself(t *testing.T) {
	cfg := loopbackConfig(t, "a")
	cfg.Token = token{secret: make([]byte, secretSize)}.String()
	cfg.Bind = freePort(t)
	cfg.Join = []string{cfg.Bind, cfg.Bind}
	a := open(t, cfg)
	defer a.Close()
	if err := a.Join(t.Context()); !errors.Is(err, ErrJoinSelf) {
		t.Errorf("Join to itself = %v, want ErrJoinSelf", err)
	}
}

func TestWrongClusterIsRefusedAtRestart(t *testing.T) {
	a, x := start(t, loopbackConfig(t, "a")), start(t, loopbackConfig(t, "x"))
	if err := a.stop(); err != nil {
		t.Fatal(err)
	}
	cfg := a.cfg
	cfg.Join = []string{x.Addr().String()}
	again := open(t, cfg)
	defer again.Close()
	err := again.Join(t.Context())
	if !errors.Is(err, ErrWrongCluster) || !strings.Contains(err.Error(), a.Identity().ClusterID) ||
		!strings.Contains(err.Error(), x.Identity().ClusterID) {
		t.Errorf("join another cluster: %v", err)
	}
	again.Close()
	cfg.Token = x.Token()
	if _, err := Open(cfg, &journal{}, testLog(t)); !errors.Is(err, ErrWrongCluster) {
		t.Errorf("another cluster's token: %v", err)
	}
}

func TestLeaderStops(t *testing.T) {
	a, b, c := threeNodes(t)
	old := applyOnLeader(t, "before", a, b, c)
	if err := old.stop(); err != nil {
		t.Fatalf("stop leader: %v", err)
	}
	rest := slices.DeleteFunc([]*node{a, b, c}, func(n *node) bool { return n == old })
	for _, n := range rest {
		n.waitFor("a new leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader && s.Leader.ID != old.nodeID })
	}
	next := applyOnLeader(t, "after", rest...)
	next.waitFor("3 voters", waitTimeout, func(Snapshot) bool { return len(next.voters()) == 3 })

	// The old leader restarts on another port with the same identity.
	cfg := old.cfg
	restarted := start(t, cfg)
	if restarted.Addr().String() == old.Addr().String() {
		t.Fatal("the node restarted on the same port, so the test is ineffective")
	}
	restarted.waitFor("the missed entries", waitTimeout,
		func(Snapshot) bool { return slices.Equal(restarted.journal.all(), []string{"before", "after"}) })
	next.waitFor("the new address", waitTimeout, func(s Snapshot) bool {
		m, _ := next.members.member(restarted.nodeID)
		return m.State == Alive && m.Addr == restarted.Addr().String() && m.Incarnation > old.Identity().Incarnation
	})
}

func TestAllRestartWithOtherPorts(t *testing.T) {
	a, b, c := threeNodes(t)
	applyOnLeader(t, "kept", a, b, c)
	for _, n := range []*node{a, b, c} {
		if err := n.stop(); err != nil {
			t.Fatal(err)
		}
	}
	a2 := start(t, a.cfg)
	cfgB, cfgC := b.cfg, c.cfg
	cfgB.Join, cfgB.Token = []string{a2.Addr().String()}, ""
	cfgC.Join, cfgC.Token = cfgB.Join, ""
	b2, c2 := start(t, cfgB), start(t, cfgC)
	applyOnLeader(t, "more", a2, b2, c2)
	for _, n := range []*node{a2, b2, c2} {
		n.waitFor("both entries", waitTimeout, func(Snapshot) bool { return slices.Equal(n.journal.all(), []string{"kept", "more"}) })
	}
}

func TestPortRequiresClusterCertificate(t *testing.T) {
	a, x := start(t, loopbackConfig(t, "a")), start(t, loopbackConfig(t, "x"))
	listener := a.Listener("test")
	defer listener.Close()
	id := x.Identity()
	foreign, err := newCredentials(&id)
	if err != nil {
		t.Fatal(err)
	}
	for name, cert := range map[string][]tls.Certificate{"none": nil, "another cluster's": {foreign.cert}} {
		for _, alpn := range []string{alpnRaft, alpnGossip, alpnPeer, "test"} {
			for _, protos := range [][]string{{alpn}, {alpnJoin, alpn}} {
				if err := readFrom(a.Addr().String(), protos, cert); err == nil {
					t.Errorf("certificate %s was accepted for protocols %v", name, protos)
				}
			}
		}
	}
	if _, err := x.mux.dial(t.Context(), a.Addr().String(), alpnRaft, ""); !errors.Is(err, ErrWrongCluster) {
		t.Errorf("dial another cluster's node: %v", err)
	}
}

// readFrom returns nil if the server accepts the client.
func readFrom(addr string, protos []string, certs []tls.Certificate) error {
	conn, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true, NextProtos: protos, Certificates: certs})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(waitTimeout)) // a rejection is expected, but can be slow
	_, err = conn.Read(make([]byte, 1))               // in TLS 1.3 the client sees a rejection only on read
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		return nil // accepted: the server is waiting for data
	}
	return err
}

func TestDialNode(t *testing.T) {
	a := start(t, loopbackConfig(t, "a"))
	b := start(t, loopbackConfig(t, "b", a))
	b.waitFor("a", waitTimeout, func(s Snapshot) bool { return len(s.Members) == 2 })
	listener := a.Listener("echo")
	conn, err := b.DialNode(t.Context(), a.nodeID, "echo")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	in, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	if PeerID(in) != b.nodeID || PeerID(conn) != a.nodeID {
		t.Errorf("peers %q and %q", PeerID(in), PeerID(conn))
	}
	if addr, ok := in.RemoteAddr().(PeerAddr); !ok || addr.NodeID != b.nodeID {
		t.Errorf("remote address %#v", in.RemoteAddr())
	}
	if _, err := b.mux.dial(t.Context(), a.Addr().String(), "echo", b.nodeID); err == nil {
		t.Error("dial succeeded although another node is at the address")
	}
	if _, err := b.DialNode(t.Context(), "0000000000000000", "echo"); !errors.Is(err, ErrUnknownNode) {
		t.Errorf("DialNode to an unknown node = %v, want ErrUnknownNode", err)
	}
}

func TestLeave(t *testing.T) {
	a := start(t, loopbackConfig(t, "a"))
	a.waitFor("a leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader })
	if err := a.Leave(t.Context()); !errors.Is(err, ErrAlone) {
		t.Errorf("Leave on the only node = %v, want ErrAlone", err)
	}
	a.mustApply("one")
	b := start(t, loopbackConfig(t, "b", a))
	b.waitFor("the leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader })
	a.waitFor("b", waitTimeout, func(s Snapshot) bool { return len(s.Members) == 2 })
	if err := a.Leave(t.Context()); err != nil {
		t.Fatalf("leave: %v", err)
	}
	if err := a.stop(); err != nil {
		t.Fatal(err)
	}
	b.waitFor("leadership", waitTimeout, func(s Snapshot) bool { return s.HasLeader && s.Leader.ID == b.nodeID })
	b.waitForVoters(1, waitTimeout)
	b.mustApply("two")
	b.waitFor("a to have left", waitTimeout, func(s Snapshot) bool {
		m, _ := b.members.member(a.nodeID)
		return m.State == Left
	})
	if _, err := Open(a.cfg, &journal{}, testLog(t)); !errors.Is(err, ErrLeft) {
		t.Errorf("start after leaving: %v", err)
	}
	cfg := a.cfg
	cfg.Join = []string{b.Addr().String()} // a unit file may still pass --join; rejoining also needs a token
	for token, want := range map[string]error{"": ErrLeft, "NWL1-nonsense": ErrToken} {
		cfg.Token = token
		if _, err := Open(cfg, &journal{}, testLog(t)); !errors.Is(err, want) {
			t.Errorf("Open after leaving, with token %q: unexpected result %v", token, err)
		}
		if id, err := loadIdentity(cfg.DataDir); err != nil || id == nil {
			t.Errorf("a failed Open deleted the identity of a node that left: %v, %v", id, err)
		}
	}
	cfg.Token = b.Token()
	again := start(t, cfg)
	if again.nodeID == a.nodeID {
		t.Error("a node that left rejoined with the same ID")
	}
}

func TestRecover(t *testing.T) {
	a, b, c := threeNodes(t)
	applyOnLeader(t, "one", a, b, c)
	a.waitFor("the entry", waitTimeout, func(Snapshot) bool { return len(a.journal.all()) == 1 })
	d := start(t, loopbackConfig(t, "d", a)) // never stores the Raft log
	d.waitFor("the leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader && len(s.Members) == 4 })
	for _, n := range []*node{a, b, c, d} {
		if err := n.stop(); err != nil {
			t.Fatal(err)
		}
	}
	id, err := Recover(a.cfg, &journal{}, testLog(t))
	if err != nil || id.Generation <= a.Identity().Generation {
		t.Fatalf("recover: generation %d, %v", id.Generation, err)
	}
	a2 := start(t, a.cfg)
	a2.waitFor("leadership", waitTimeout, func(s Snapshot) bool { return s.HasLeader && s.Leader.ID == a.nodeID })
	a2.mustApply("two")
	if got := a2.journal.all(); !slices.Equal(got, []string{"one", "two"}) {
		t.Errorf("after recovery: %q", got)
	}
	cfg := d.cfg
	cfg.Join = []string{a2.Addr().String()}
	d2 := start(t, cfg)
	d2.waitFor("the new generation", waitTimeout,
		func(s Snapshot) bool { return s.HasLeader && d2.Identity().Generation == id.Generation })
	cfg = b.cfg
	cfg.Join = []string{a2.Addr().String()}
	b2 := start(t, cfg)
	if err := <-b2.done; !errors.Is(err, ErrRejoining) {
		t.Errorf("voter from before the recovery: Run = %v, want ErrRejoining", err)
	}
	b2.done <- nil
}

func TestPoisonStopsTheNode(t *testing.T) {
	a := start(t, loopbackConfig(t, "a"))
	a.waitFor("a leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader })
	a.mustApply("one")
	if _, _, err := a.Apply(t.Context(), []byte("poison")); !errors.Is(err, ErrUnreadableEntry) || !errors.Is(err, errPoison) {
		t.Errorf("apply poison: %v", err)
	}
	if err := <-a.done; !errors.Is(err, ErrUnreadableEntry) {
		t.Errorf("Run = %v, want ErrUnreadableEntry", err)
	}
	a.done <- nil
	if got := a.journal.all(); !slices.Equal(got, []string{"one"}) {
		t.Errorf("applied %q", got)
	}
}
