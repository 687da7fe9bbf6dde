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
	maxAppend         = 256 // entries per message
	notifyBuffer      = 32
	transferTries     = 3
	observationBuffer = 64

	// reservedBytes is the disk space preallocated beyond the end of the Raft log file, so that a node can still
	// vote and follow when other programs fill the disk. The reserve is replenished when the file has grown by half
	// of it.
	reservedBytes = 32 << 20
)

// rejoinAdvice is the remedy for a corrupt Raft log.
const rejoinAdvice = "move the data directory away and join again; " +
	"if no other node has the Raft log, restore a snapshot (narwhal snapshot restore)"

// MaxEntry is the size limit of an entry passed to Apply, in bytes. Heartbeats queue behind entries, so an entry of
// hundreds of megabytes would cause an election.
const MaxEntry = 4 << 20

// raftLogStore is the Raft log on disk. Every node opens one. It stays empty until the leader adds the node to the
// Raft configuration.
type raftLogStore struct {
	bolt  *checkedStore
	cache *raft.LogCache
	snaps *raft.FileSnapshotStore

	writtenAt time.Time // the file's last change before it was opened, by this host's clock; zero for a new file
}

func openLogStore(dir string, log *slog.Logger) (*raftLogStore, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create Raft directory: %w", err)
	}
	if err := removePartialSnapshots(dir); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, storeFile)
	if err := checkLogStore(path); err != nil {
		return nil, fmt.Errorf("open Raft log %s: %w; %s", path, err, rejoinAdvice)
	}

	s := &raftLogStore{}
	if info, err := os.Stat(path); err == nil {
		s.writtenAt = info.ModTime()
	}

	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path:                    path,
		BoltOptions:             &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, Timeout: time.Second},
		MsgpackUseNewTimeFormat: true,
	})
	if err != nil {
		return nil, fmt.Errorf("open Raft log: %w", err)
	}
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
		return nil, fmt.Errorf("open Raft log: %w", err)
	}
	return s, nil
}

// checkedStore wraps the Raft log file. It checksums entries, tracks whether writes are failing or stalled, and
// preallocates disk space.
type checkedStore struct {
	*raftboltdb.BoltStore
	failing atomic.Bool
	stall   stallDetector

	file       *os.File // the store's file, opened again for preallocation
	reservedAt int64    // file size at the last preallocation
	log        *slog.Logger
}

func newCheckedStore(bolt *raftboltdb.BoltStore, path string, log *slog.Logger) (*checkedStore, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("reserve disk space for the Raft log: %w", err)
	}
	s := &checkedStore{BoltStore: bolt, file: file, reservedAt: -reservedBytes, log: log,
		stall: stallDetector{timeout: diskStallTimeout, log: log}}
	return s, s.reserve()
}

// Close closes the store.
func (s *checkedStore) Close() error { return errors.Join(s.file.Close(), s.BoltStore.Close()) }

// StoreLog implements raft.LogStore.
func (s *checkedStore) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// reserve preallocates space beyond the end of the file once half of the previous reserve is used. A failure to
// allocate is only logged.
func (s *checkedStore) reserve() error {
	info, err := s.file.Stat()
	if err != nil {
		return fmt.Errorf("reserve disk space for the Raft log: %w", err)
	}
	if info.Size()-s.reservedAt < reservedBytes/2 {
		return nil
	}
	err = unix.Fallocate(int(s.file.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, info.Size()+reservedBytes)
	if errors.Is(err, unix.EINTR) { // the next write retries
		return nil
	}
	s.reservedAt = info.Size()
	if err != nil { // disk full, quota exceeded, or not supported
		s.log.Warn("cannot reserve disk space for the Raft log; its writes may fail if the disk fills up",
			"file", s.file.Name(), "error", err)
	}
	return nil
}

func (s *raftLogStore) hasState() (bool, error) {
	return raft.HasExistingState(s.cache, s.bolt, s.snaps)
}

// raftConfig returns the Raft library's settings for cfg.
func raftConfig(cfg Config, nodeID string, notify chan<- bool, log *slog.Logger) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(nodeID)
	c.HeartbeatTimeout, c.ElectionTimeout = cfg.HeartbeatTimeout, cfg.HeartbeatTimeout
	c.LeaderLeaseTimeout = cfg.LeaderLease
	c.CommitTimeout = cfg.CommitTimeout
	c.MaxAppendEntries = maxAppend
	c.BatchApplyCh = true
	c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = cfg.SnapshotThreshold, cfg.SnapshotInterval, cfg.TrailingLogs
	c.ShutdownOnRemove = false // a removed node keeps running and can be added again
	c.NoLegacyTelemetry = true
	c.NotifyCh = notify
	c.Logger = newRaftLogger(log)
	return c
}

// hello is exchanged on each new Raft connection before any Raft traffic. Without this check, two clusters connected
// by mistake would diverge silently.
type hello struct {
	Cluster    string `cbor:"1,keyasint"`
	Generation uint64 `cbor:"2,keyasint"`
	Node       string `cbor:"3,keyasint"`
	HasLog     bool   `cbor:"4,keyasint,omitempty"` // releases up to b1312b20 do not send it
}

func (h hello) check(theirs hello, peer string) error {
	switch {
	case theirs.Cluster != h.Cluster:
		return wrongClusterError(h.Cluster, theirs.Cluster)
	case theirs.Generation != h.Generation:
		return fmt.Errorf("%w: node %s has Raft log generation %d, this node has %d", ErrSuperseded, theirs.Node,
			theirs.Generation, h.Generation)
	case theirs.Node != peer:
		return fmt.Errorf("node %s identifies itself as %s", peer, theirs.Node)
	}
	return nil
}

// supersededBy reports whether this node must give up its Raft log. It does so only if the peer has the newer one.
func (h hello) supersededBy(theirs hello) bool {
	return h.HasLog && theirs.HasLog && theirs.Cluster == h.Cluster && theirs.Generation > h.Generation
}

// exchange sends h and returns the peer's hello. The dialing side passes true for sendFirst.
func (h hello) exchange(c *Conn, sendFirst bool) (theirs hello, err error) {
	if sendFirst {
		if err := writeMessage(c, h); err != nil {
			return theirs, err
		}
	}
	if err := readMessage(c, &theirs); err != nil || sendFirst {
		return theirs, err
	}
	return theirs, writeMessage(c, h)
}

// streamLayer implements raft.StreamLayer on the cluster port.
type streamLayer struct {
	*protoListener
	ctx  context.Context // the node's lifetime; Raft's calls have no context
	log  *slog.Logger
	addr net.Addr

	greet       func(c *Conn, sendFirst bool) error
	onPeerClose func(peer string) // called when a peer closes a connection that it dialed
	stall       *stallDetector    // state of the local disk
	fence       *generationFence
}

func (c *Cluster) newStreamLayer(ctx context.Context, addr net.Addr) *streamLayer {
	return &streamLayer{
		protoListener: c.mux.listen(alpnRaft, func(conn *Conn) error { return c.greet(conn, false) }),
		ctx:           ctx, log: c.log, addr: addr,
		greet: c.greet, onPeerClose: c.handlePeerClose, stall: &c.store.bolt.stall, fence: c.fence,
	}
}

func (s *streamLayer) Addr() net.Addr { return s.addr }

// Dial connects to an address in the format returned by addressProvider.
func (s *streamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if s.stall.stalled.Load() {
		return nil, errDiskStalled
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	node, addr, ok := strings.Cut(string(address), "@")
	if !ok {
		return nil, fmt.Errorf("dial %s for Raft: %w", address, ErrUnknownNode)
	}
	c, err := s.mux.dial(ctx, addr, alpnRaft, node)
	if err != nil {
		return nil, err
	}
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	if err := s.greet(c, true); err != nil {
		_ = c.Close()
		if errors.Is(err, ErrWrongCluster) || errors.Is(err, ErrSuperseded) {
			s.log.Error("Raft peer rejected", "addr", address, "error", err)
		}
		return nil, fmt.Errorf("Raft handshake with %s: %w", address, err)
	}
	_ = c.SetDeadline(time.Time{})
	return outgoingConn{c, s.stall, s.fence}, nil
}

// addressProvider implements raft.ServerAddressProvider.
type addressProvider struct {
	members *memberTable
	raft    *atomic.Pointer[raft.Raft]
}

// ServerAddr returns a node's address from gossip, or its last known address, so an address change needs no
// configuration change. Another node may have taken over the address, and Raft would attribute its responses,
// including votes, to the intended node. The result therefore has the form NODE@HOST:PORT, and Dial verifies the
// node ID.
func (p addressProvider) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if addr, ok := p.members.address(string(id)); ok {
		return raft.ServerAddress(string(id) + "@" + addr), nil
	}
	if node := p.raft.Load(); node != nil {
		for _, s := range node.GetConfiguration().Configuration().Servers {
			if s.ID == id {
				return raft.ServerAddress(string(id) + "@" + recordedAddress(s)), nil
			}
		}
	}
	return "", fmt.Errorf("find node %s: %w", id, ErrUnknownNode)
}

// maxRPCsInFlight disables pipelining. With pipelining, a follower that rejected some entries, for example because
// its disk was briefly full, may receive only heartbeats from then on, and Raft's shutdown hangs (hashicorp/raft
// issue 612).
const maxRPCsInFlight = 1

// openRaft starts Raft. On a node that bootstraps a cluster, it first writes the initial configuration.
func (c *Cluster) openRaft(ctx context.Context, addr net.Addr) error {
	c.raftTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		ServerAddressProvider:   addressProvider{c.members, &c.raft},
		Logger:                  newRaftLogger(c.log),
		Stream:                  c.newStreamLayer(ctx, addr),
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
	transport := newSnapshotTransport(c.raftTransport)
	r, err := raft.NewRaft(conf, c.fsm, c.store.cache, c.store.bolt, c.store.snaps, transport)
	if err != nil {
		return fmt.Errorf("start Raft: %w", cmp.Or(c.fsm.err(), err)) // the machine's error has more detail than Raft's
	}
	transport.serve(r, c.store.cache)
	c.raft.Store(r)
	return nil
}

func (c *Cluster) bootstrap(conf *raft.Config) error {
	hasState, err := c.store.hasState()
	if err != nil {
		return fmt.Errorf("check for a Raft log: %w", err)
	}
	if !hasState {
		first := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: conf.LocalID, Address: c.raftTransport.LocalAddr()}}}
		if err := raft.BootstrapCluster(conf, c.store.cache, c.store.bolt, c.store.snaps, c.raftTransport, first); err != nil {
			return fmt.Errorf("bootstrap cluster: %w", err)
		}
	}
	return c.updateIdentity(func(id *Identity) { id.Founding, id.Logged = false, true })
}
