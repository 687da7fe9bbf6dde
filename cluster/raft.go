package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

const (
	storeFile         = "raft.db"
	keepSnapshots     = 2
	cachedEntries     = 512
	maxAppend         = 256 // entries a message
	notifyBuffer      = 32
	transferTries     = 3
	observationBuffer = 64

	// reserved bytes of the disk beyond the end of the log's file are the log's before it
	// needs them: a node whose disk somebody else has filled goes on to vote and to follow.
	// They are made up for once the file has grown by half of them.
	reservedBytes = 32 << 20
)

// joinAnew is the way out for a node whose log can't be trusted.
const rejoinAdvice = "move the data directory away and join anew; where no other node has the log, restore a snapshot (narwhal snapshot restore)"

// MaxEntry is the largest entry that Apply takes, bytes. Heartbeats wait behind
// entries, so one of hundreds of megabytes would cost the leader its office.
const MaxEntry = 4 << 20

// raftLogStore is the log on disk. Every node opens one: it stays empty until
// the leader asks the node to hold the log.
type raftLogStore struct {
	bolt  *checkedStore
	cache *raft.LogCache
	snaps *raft.FileSnapshotStore
}

func openLogStore(dir string, log *slog.Logger) (*raftLogStore, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make log directory: %w", err)
	}
	if err := removePartialSnapshots(dir); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, storeFile)
	if err := checkLogStore(path); err != nil {
		return nil, fmt.Errorf("open log %s: %w; %s", path, err, rejoinAdvice)
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path:                    path,
		BoltOptions:             &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, Timeout: time.Second},
		MsgpackUseNewTimeFormat: true,
	})
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	s := &raftLogStore{}
	if s.bolt, err = newCheckedStore(bolt, path, log); err != nil {
		return nil, errors.Join(err, bolt.Close())
	}
	if s.cache, err = raft.NewLogCache(cachedEntries, s.bolt); err == nil {
		s.snaps, err = raft.NewFileSnapshotStoreWithLogger(dir, keepSnapshots, newRaftLogger(log))
	}
	if err == nil {
		var snapshotIndex uint64
		if snapshotIndex, err = checkSnapshots(dir, s.snaps, s.bolt); err == nil {
			err = checkEntries(s.bolt, snapshotIndex, log)
		}
	}
	if errors.Is(err, ErrDamaged) {
		err = fmt.Errorf("%w; %s", err, rejoinAdvice)
	}
	if err != nil {
		_ = s.bolt.Close()
		return nil, fmt.Errorf("open log: %w", err)
	}
	return s, nil
}

// storeHealth is the log's file, of which it knows whether entries can be stored at the
// moment, and that keeps room on the disk for it.
type checkedStore struct {
	*raftboltdb.BoltStore
	failing atomic.Bool
	stall   stallDetector

	file       *os.File // the same
	reservedAt int64    // of the file when room was last taken
	log        *slog.Logger
}

func newCheckedStore(bolt *raftboltdb.BoltStore, path string, log *slog.Logger) (*checkedStore, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("reserve room for the log: %w", err)
	}
	s := &checkedStore{BoltStore: bolt, file: file, reservedAt: -reservedBytes, log: log, stall: stallDetector{timeout: diskStallTimeout, log: log}}
	return s, s.reserve()
}

// Close ends it.
func (s *checkedStore) Close() error { return errors.Join(s.file.Close(), s.BoltStore.Close()) }

// StoreLog implements raft.LogStore.
func (s *checkedStore) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// reserve takes room beyond the end of the file, where it has come near to what was taken
// before. Where there is none, or the file system can't, the log does without.
func (s *checkedStore) reserve() error {
	info, err := s.file.Stat()
	if err != nil {
		return fmt.Errorf("reserve room for the log: %w", err)
	}
	if info.Size()-s.reservedAt < reservedBytes/2 {
		return nil
	}
	err = unix.Fallocate(int(s.file.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, info.Size()+reservedBytes)
	if errors.Is(err, unix.EINTR) { // the next write tries again
		return nil
	}
	s.reservedAt = info.Size()
	if err != nil { // there is none, the file system can't, or a quota is in the way
		s.log.Warn("no room can be kept free for the log: it may have none when the disk is full", "file", s.file.Name(), "err", err)
	}
	return nil
}

func (s *raftLogStore) hasState() (bool, error) {
	return raft.HasExistingState(s.cache, s.bolt, s.snaps)
}

// raftConfig is the log's tuning. FACTS.md has the measurements behind it.
func raftConfig(cfg Config, nodeID string, notify chan<- bool, log *slog.Logger) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(nodeID)
	c.HeartbeatTimeout, c.ElectionTimeout = cfg.HeartbeatTimeout, cfg.HeartbeatTimeout
	c.LeaderLeaseTimeout = cfg.LeaderLease
	c.CommitTimeout = cfg.CommitTimeout
	c.MaxAppendEntries = maxAppend
	c.BatchApplyCh = true
	c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = cfg.SnapshotThreshold, cfg.SnapshotInterval, cfg.TrailingLogs
	c.ShutdownOnRemove = false // a node that was removed waits to be wanted again
	c.NoLegacyTelemetry = true
	c.NotifyCh = notify
	c.Logger = newRaftLogger(log)
	return c
}

// hello goes both ways over a new connection of the log, before any byte of
// Raft: two clusters that were joined by mistake would diverge silently.
type hello struct {
	Cluster    string `cbor:"1,keyasint"`
	Generation uint64 `cbor:"2,keyasint"`
	Node       string `cbor:"3,keyasint"`
}

func (h hello) check(theirs hello, peer string) error {
	switch {
	case theirs.Cluster != h.Cluster:
		return wrongClusterError(h.Cluster, theirs.Cluster)
	case theirs.Generation != h.Generation:
		return fmt.Errorf("%w: node %s holds generation %d of the log, this node %d", ErrSuperseded, theirs.Node, theirs.Generation, h.Generation)
	case theirs.Node != peer:
		return fmt.Errorf("node %s says it is %s", peer, theirs.Node)
	}
	return nil
}

// exchange is the handshake; the one that dialed speaks first.
func (h hello) exchange(c *Conn, first bool) error {
	var theirs hello
	if first {
		if err := writeMessage(c, h); err != nil {
			return err
		}
	}
	if err := readMessage(c, &theirs); err != nil {
		return err
	}
	if !first {
		if err := writeMessage(c, h); err != nil {
			return err
		}
	}
	return h.check(theirs, c.PeerID())
}

// streams is Raft's way to other nodes.
type streamLayer struct {
	*protoListener
	ctx  context.Context // ends with the node: Raft's calls bring none
	log  *slog.Logger
	addr net.Addr
	self func() hello

	onPeerClose func(peer string) // a node has closed a connection that it had opened
	stall       *stallDetector    // this node's disk
}

func newStreamLayer(ctx context.Context, m *mux, addr net.Addr, self func() hello, onPeerClose func(string), disk *stallDetector, log *slog.Logger) *streamLayer {
	s := &streamLayer{ctx: ctx, log: log, addr: addr, self: self, onPeerClose: onPeerClose, stall: disk}
	s.protoListener = m.listen(alpnRaft, func(c *Conn) error { return self().exchange(c, false) })
	return s
}

func (s *streamLayer) Addr() net.Addr { return s.addr }

// Dial takes an address as roster gives it.
func (s *streamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if s.stall.stalled.Load() {
		return nil, errDiskStalled
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	node, addr, ok := strings.Cut(string(address), "@")
	if !ok {
		return nil, fmt.Errorf("dial %s for the log: %w", address, ErrUnknownNode)
	}
	c, err := s.mux.dial(ctx, addr, alpnRaft, node)
	if err != nil {
		return nil, err
	}
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	if err := s.self().exchange(c, true); err != nil {
		_ = c.Close()
		if errors.Is(err, ErrWrongCluster) || errors.Is(err, ErrSuperseded) {
			s.log.Error("refused a node", "addr", address, "err", err)
		}
		return nil, fmt.Errorf("greet %s: %w", address, err)
	}
	_ = c.SetDeadline(time.Time{})
	return outgoingConn{c, s.stall}, nil
}

// roster says where the log's nodes are.
type addressProvider struct {
	members *memberTable
	raft    *atomic.Pointer[raft.Raft]
}

// ServerAddr finds a node by gossip, or where it was last: that its address has changed since
// the log was told is no event. Another node may have got that address since, and Raft would
// count what it says for the one that was asked, its vote too. So the address is NODE@HOST:PORT,
// and whoever dials it talks to that node or to none.
func (r addressProvider) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if addr, ok := r.members.address(string(id)); ok {
		return raft.ServerAddress(string(id) + "@" + addr), nil
	}
	if log := r.raft.Load(); log != nil {
		for _, s := range log.GetConfiguration().Configuration().Servers {
			if s.ID == id {
				return raft.ServerAddress(string(id)+"@") + s.Address, nil
			}
		}
	}
	return "", fmt.Errorf("find node %s: %w", id, ErrUnknownNode)
}

// oneAtATime has Raft send a follower no entries before it has answered those before. With
// more on the way a follower that has refused some, whose disk was full for a moment, may
// never be sent another, while it hears heartbeats; and Raft does not end then
// (hashicorp/raft issue 612).
const maxRPCsInFlight = 1

// openRaft starts Raft. A founder's first configuration is written before it.
func (c *Cluster) openRaft(ctx context.Context, addr net.Addr) error {
	self := func() hello {
		id := c.Identity()
		return hello{Cluster: id.ClusterID, Generation: id.Generation, Node: id.NodeID}
	}
	c.trans = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		ServerAddressProvider:   addressProvider{c.members, &c.raft},
		Logger:                  newRaftLogger(c.log),
		Stream:                  newStreamLayer(ctx, c.mux, addr, self, c.handlePeerClose, &c.store.bolt.stall, c.log),
		MaxPool:                 3,
		Timeout:                 max(2*time.Second, 4*c.cfg.HeartbeatTimeout),
		MaxRPCsInFlight:         maxRPCsInFlight,
		MsgpackUseNewTimeFormat: true,
	})
	id := c.Identity()
	conf := raftConfig(c.cfg, id.NodeID, c.notify, c.log)
	if id.Founding {
		if err := c.bootstrap(conf); err != nil {
			return err
		}
	}
	r, err := raft.NewRaft(conf, c.fsm, c.store.cache, c.store.bolt, c.store.snaps, c.trans)
	if err != nil {
		return fmt.Errorf("start log: %w", cmp.Or(c.fsm.err(), err)) // of the first it says less
	}
	c.raft.Store(r)
	return nil
}

func (c *Cluster) bootstrap(conf *raft.Config) error {
	has, err := c.store.hasState()
	if err != nil {
		return fmt.Errorf("look for the log: %w", err)
	}
	if !has {
		first := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: conf.LocalID, Address: c.trans.LocalAddr()}}}
		if err := raft.BootstrapCluster(conf, c.store.cache, c.store.bolt, c.store.snaps, c.trans, first); err != nil {
			return fmt.Errorf("found cluster: %w", err)
		}
	}
	return c.updateIdentity(func(id *Identity) { id.Founding, id.Logged = false, true })
}
