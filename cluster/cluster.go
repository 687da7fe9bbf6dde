package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/internal/lib/bootstraptoken"
)

// Cluster is this node's membership in the cluster. Call Open, then Join, then Run.
type Cluster struct {
	cfg        Config
	log        *slog.Logger
	fsm        *raftFSM
	lock       *os.File
	packets    net.PacketConn
	mux        *mux
	notify     chan bool
	leadership *leadership
	fence      *generationFence
	ready      chan struct{}
	leaving    atomic.Bool
	stopping   atomic.Bool
	load       atomic.Pointer[Load]
	sawPeer    atomic.Bool // another member has been alive since this start
	closed     sync.Once

	mu sync.Mutex
	id *Identity // nil until joined

	changingKeys sync.Mutex // serializes changeKeys; acquired before mu

	// Set with the identity, by Open or Join.
	nodeID  string
	members *memberTable

	// Set by Run before Ready is closed.
	joinListener   *protoListener
	peerListener   *protoListener
	keyListener    *protoListener
	gossip         *gossip
	transport      *transport
	store          *raftLogStore
	raftTransport  *raft.NetworkTransport
	raft           atomic.Pointer[raft.Raft]
	raftRefs       raftRefs
	startedAt      time.Time
	addr           string        // advertised address
	fatal          chan error    // an error that stops this node; capacity 1
	nextGeneration uint64        // set with ErrRejoining
	viewChanged    chan struct{} // wakes announceViews; capacity 1
	leaderClosed   chan string   // a leader that closed a Raft connection; capacity 1
}

// Open locks the data directory and opens the cluster port. It uses only the directory and cfg to decide whether the
// node bootstraps a cluster, joins one or resumes. On a node that bootstraps, Token is available immediately. Open
// returns ErrLocked, ErrDamaged, ErrLeft, ErrToken, ErrWrongCluster or an operating system error.
func Open(cfg Config, machine Machine, log *slog.Logger) (*Cluster, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	c := &Cluster{
		cfg: cfg, log: log, fsm: newRaftFSM(machine), leadership: newLeadership(), ready: make(chan struct{}),
		notify: make(chan bool, notifyBuffer), fatal: make(chan error, 1),
		leaderClosed: make(chan string, 1), viewChanged: make(chan struct{}, 1), fence: newGenerationFence(),
	}
	c.load.Store(&Load{})
	var err error
	if c.lock, err = lockDir(cfg.DataDir); err != nil {
		return nil, err
	}
	if err := c.initIdentity(); err != nil {
		_ = c.lock.Close()
		return nil, err
	}
	ln, packets, err := c.listen(cfg.Bind)
	if err != nil {
		_ = c.lock.Close()
		return nil, err
	}
	c.packets, c.mux = packets, newMux(cfg.Network, ln, log)
	return c, nil
}

// listen opens the cluster port.
func (c *Cluster) listen(addr string) (net.Listener, net.PacketConn, error) {
	ln, packets, err := c.cfg.Network.Listen(addr)
	if err == nil && c.cfg.Guard != nil {
		ln = c.cfg.Guard(ln)
	}
	return ln, packets, err
}

// initIdentity loads the identity, or creates one if the node bootstraps a cluster. A joining node gets its identity
// from Join.
func (c *Cluster) initIdentity() error {
	if err := finishRestore(c.cfg.DataDir); err != nil {
		return err
	}
	id, err := loadIdentity(c.cfg.DataDir)
	if err != nil {
		return err
	}
	if id != nil && id.Left {
		if len(c.cfg.Join) == 0 || c.cfg.Token == "" {
			return fmt.Errorf("%w: node %s of cluster %s; start it with --join and --token to rejoin as a new node, or delete %s", ErrLeft, id.NodeID, id.ClusterID, c.cfg.DataDir)
		}
		if err := validateToken(c.cfg.Token); err != nil {
			return err // check before deleting: an empty directory could bootstrap a new cluster
		}
		if err := c.deleteIdentity(); err != nil {
			return err
		}
		id = nil
	}
	switch {
	case id != nil:
		if err := c.checkToken(id); err != nil {
			return err
		}
		id.Incarnation = nextIncarnation(id.Incarnation, time.Now())
		return c.setIdentity(id)
	case len(c.cfg.Join) > 0:
		return validateToken(c.cfg.Token)
	case bootstraptoken.Secret(c.cfg.Token) != nil:
		return fmt.Errorf("%w: a bootstrap token needs --join with the hosts of all nodes, including this one", ErrToken)
	case c.cfg.Role == RoleNoVoter:
		return errors.New("bootstrap cluster: the first node must be able to vote")
	}
	if id, err = newClusterIdentity(); err != nil {
		return err
	}
	return c.createCluster(id)
}

func (c *Cluster) createCluster(id *Identity) error {
	id.Incarnation = 1
	c.log.Info("created a new cluster", "cluster", id.ClusterID, "node", id.NodeID)
	return c.setIdentity(id)
}

// checkToken rejects a token of another cluster on a node that is already a member. A token that a key rotation
// replaced is ignored, because it may still be in the node's service file.
func (c *Cluster) checkToken(id *Identity) error {
	if c.cfg.Token == "" {
		return nil
	}

	var isOwn bool
	if secret := bootstraptoken.Secret(c.cfg.Token); secret != nil {
		isOwn = bytes.Equal(secret, id.JoinSecret) || len(id.RetiredCAs) > 0 // a rotation deletes the first secret
	} else {
		t, err := parseToken(c.cfg.Token)
		if err != nil {
			return err
		}
		isOwn = id.knowsCA(t.fingerprint()) || t.cluster == clusterTag(id.ClusterID)
	}

	if !isOwn {
		return fmt.Errorf("%w: this node %s belongs to cluster %s but the token is for another; omit --join and --token, "+
			"or move %s away to join the other cluster", ErrWrongCluster, id.NodeID, id.ClusterID, c.cfg.DataDir)
	}
	return nil
}

// deleteIdentity deletes the identity and Raft log of a node that has left. The identity is deleted last: an
// interrupted deletion can then be repeated, whereas a log without an identity counts as damage.
func (c *Cluster) deleteIdentity() error {
	for _, name := range []string{raftDir, peersFile, identityFile} {
		if err := os.RemoveAll(filepath.Join(c.cfg.DataDir, name)); err != nil {
			return fmt.Errorf("delete the old identity: %w", err)
		}
	}
	return atomicfile.SyncDir(c.cfg.DataDir)
}

func (c *Cluster) setIdentity(id *Identity) error {
	creds, err := newCredentials(id)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err := id.save(c.cfg.DataDir); err != nil {
		return err
	}
	c.mu.Lock()
	c.id, c.nodeID = id, id.NodeID
	c.members = newMemberTable(id.NodeID, loadPeers(c.cfg.DataDir, c.log))
	c.mu.Unlock()
	if c.mux != nil {
		c.mux.setCredentials(creds)
	}
	return nil
}

func (c *Cluster) updateIdentity(change func(*Identity)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *c.id
	change(&next)
	if err := next.save(c.cfg.DataDir); err != nil {
		return err
	}
	c.id = &next
	return nil
}

// Identity returns this node's identity, which contains secrets. Its NodeID is empty until the node has joined.
func (c *Cluster) Identity() Identity {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.id == nil {
		return Identity{}
	}
	return *c.id
}

// Token returns the token that other nodes need to join.
func (c *Cluster) Token() string {
	id := c.Identity()
	if id.NodeID == "" {
		return ""
	}
	return id.token().String()
}

// Join joins the cluster if the node has no identity, and retries until it succeeds. It creates a cluster only with
// a bootstrap token; see bootstrap.go.
//
// If the node has an identity, Join checks the reachable hosts in Config.Join and returns ErrWrongCluster if one
// belongs to another cluster. It can also return ErrTokenRefused, ErrJoinSelf or ctx's error. A member that missed a
// key rotation gets the new keys if Config.Token is the new join token.
func (c *Cluster) Join(ctx context.Context) error {
	defer deleteJoinError(c.cfg.DataDir)

	id := c.Identity()
	if secret := bootstraptoken.Secret(c.cfg.Token); secret != nil {
		if id.NodeID != "" {
			return nil // checkHosts would wait for this node itself, and for the others that are starting
		}
		return c.joinOrCreate(ctx, secret)
	}

	if id.NodeID != "" && c.needsRejoin(id) {
		return c.rejoin(ctx, id)
	}
	if id.NodeID != "" {
		return c.checkHosts(ctx, id)
	}
	j, err := c.firstJoiner(c.cfg.Token)
	if err != nil {
		return err
	}
	peers, err := j.run(ctx)
	if err != nil {
		return err
	}
	return c.finishJoin(j.id, peers)
}

// firstJoiner returns the joiner for a node that has no identity.
func (c *Cluster) firstJoiner(joinToken string) (*joiner, error) {
	cfg := c.cfg
	cfg.Token = joinToken
	j, err := newJoiner(cfg, portOf(c.Addr()), c.log)
	if err != nil {
		return nil, err
	}

	j.checkAddresses = c.checkJoinAddresses
	return j, nil
}

// finishJoin stores the result of a node's first join.
func (c *Cluster) finishJoin(id *Identity, peers []string) error {
	known := map[string]string{}
	for i, addr := range peers {
		known[fmt.Sprintf("%s%d", seedKeyPrefix, i)] = addr
	}
	if err := savePeers(c.cfg.DataDir, known); err != nil {
		return err
	}
	id.Incarnation = 1
	c.log.Info("joined the cluster", "cluster", id.ClusterID, "node", id.NodeID)
	return c.setIdentity(id)
}

func (c *Cluster) checkHosts(ctx context.Context, id Identity) error {
	creds, err := newCredentials(&id)
	if err != nil {
		return err
	}
	c.mux.setCredentials(creds)
	for _, host := range c.cfg.Join {
		ctx, cancel := context.WithTimeout(ctx, 2*statsTimeout)
		conn, err := c.mux.dial(ctx, host, alpnPeer, "")
		cancel()
		switch {
		case err == nil:
			_ = conn.Close()
		case errors.Is(err, ErrWrongCluster):
			return fmt.Errorf("join %s: %w; omit --join, or move %s away to join that cluster", host, err, c.cfg.DataDir)
		default:
			c.log.Info("join host is unreachable; continuing without it", "host", host, "error", err)
		}
	}
	return nil
}

// Addr returns the bound address of the cluster port.
func (c *Cluster) Addr() net.Addr { return c.mux.ln.Addr() }

// Ready returns a channel that is closed once Run has started gossip and Raft.
func (c *Cluster) Ready() <-chan struct{} { return c.ready }

// Listener registers a protocol on the cluster port. It accepts connections of type *Conn, on which both ends have
// presented a certificate of this cluster.
func (c *Cluster) Listener(alpn string) net.Listener { return c.mux.listen(alpn, nil) }

// DialNode connects to a node over mutual TLS and verifies that the peer is that node.
func (c *Cluster) DialNode(ctx context.Context, nodeID, alpn string) (net.Conn, error) {
	select {
	case <-c.ready:
	default:
		return nil, fmt.Errorf("dial node %s: %w", nodeID, ErrNotRunning)
	}
	addr, ok := c.members.address(nodeID)
	if !ok {
		return nil, fmt.Errorf("dial node %s: %w", nodeID, ErrUnknownNode)
	}
	conn, err := c.mux.dial(ctx, addr, alpn, nodeID)
	if err != nil {
		return nil, fmt.Errorf("dial node %s: %w", nodeID, err)
	}
	return conn, nil
}

// Watch returns this node's view of the cluster and a channel that is closed when the view changes, and at least every
// ten seconds. Call it only after the node has joined.
func (c *Cluster) Watch() (Snapshot, <-chan struct{}) { return c.members.watch() }

// Members returns all nodes known to gossip, sorted by ID.
func (c *Cluster) Members() []Member {
	s, _ := c.Watch()
	return s.Members
}

// KnowsPeers reports whether this node has the address of another node that has not left, alive or not. The addresses
// are saved, so the result is valid before Run.
func (c *Cluster) KnowsPeers() bool { return len(c.members.knownAddresses()) > 0 }

// Self returns this node as the other nodes see it.
func (c *Cluster) Self() Member {
	m, _ := c.members.member(c.nodeID)
	return m
}

// Leader returns the leader, as far as this node knows.
func (c *Cluster) Leader() (leader Member, term uint64, ok bool) {
	s, _ := c.Watch()
	return s.Leader, s.Term, s.HasLeader
}

// HasLog reports whether this node stores the Raft log. Only then does its Machine follow the leader, possibly with
// some lag.
func (c *Cluster) HasLog() bool {
	return c.raft.Load() != nil && c.members.raftView().InConfig && !c.store.bolt.failing.Load()
}

// UpdateLoad gossips this node's load to the other nodes.
func (c *Cluster) UpdateLoad(l Load) {
	if *c.load.Swap(&l) == l {
		return
	}
	select {
	case <-c.ready:
		c.gossip.announceLater()
	default:
	}
}

// Close releases the resources that Open acquired. It is needed only if Run is never called.
func (c *Cluster) Close() {
	c.closed.Do(func() {
		c.mux.close()
		_ = c.packets.Close()
		_ = c.lock.Close()
	})
}
