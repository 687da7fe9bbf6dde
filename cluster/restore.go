package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/internal/lib/gatewayseed"
)

// Keys are the secrets shared by all nodes of a cluster. Anyone who has them can impersonate any node.
type Keys struct {
	ClusterID  string `json:"cluster_id"`
	Generation uint64 `json:"generation"`
	CACert     []byte `json:"ca_cert"` // DER, like CAKey
	CAKey      []byte `json:"ca_key"`
	GossipKey  []byte `json:"gossip_key"`
	JoinSecret []byte `json:"join_secret"`
	APISecret  []byte `json:"api_secret"`

	RetiredCAs   [][]byte `json:"retired_cas,omitempty"`   // as in Identity
	OtherSecrets [][]byte `json:"other_secrets,omitempty"` // from Identity.DecryptionSecrets

	GatewaySeeds []gatewayseed.Seed `json:"gateway_seeds,omitempty"` // as in Identity
}

// ReadKeys reads the cluster's keys from a node's data directory, which may be in use. If there are no keys, it
// returns ErrDamaged, ErrLeft or ErrNotRunning.
func ReadKeys(dir string) (Keys, error) {
	id, err := loadIdentity(dir)
	switch {
	case err != nil:
		return Keys{}, err
	case id == nil:
		return Keys{}, fmt.Errorf("read cluster keys: %w: %s is not a node's data directory", ErrNotRunning, dir)
	case id.Left:
		return Keys{}, fmt.Errorf("read cluster keys: %w: node %s of cluster %s", ErrLeft, id.NodeID, id.ClusterID)
	}
	return Keys{
		ClusterID: id.ClusterID, Generation: id.Generation, CACert: id.CACert, CAKey: id.CAKey,
		GossipKey: id.GossipKey, JoinSecret: id.JoinSecret, APISecret: id.APISecret,
		RetiredCAs: id.RetiredCAs, OtherSecrets: id.DecryptionSecrets(), GatewaySeeds: id.GatewaySeeds,
	}, nil
}

// Marshal encodes the keys for UnmarshalKeys. The result contains secrets.
func (k Keys) Marshal() ([]byte, error) { return json.Marshal(k) }

// UnmarshalKeys decodes the output of Marshal.
func UnmarshalKeys(text []byte) (Keys, error) {
	var k Keys
	if err := json.Unmarshal(text, &k); err != nil {
		return Keys{}, fmt.Errorf("read cluster keys: %w", err)
	}
	if k.ClusterID == "" || len(k.CACert) == 0 || len(k.CAKey) == 0 || len(k.GossipKey) != 32 ||
		len(k.JoinSecret) != secretSize || len(k.APISecret) != 32 {
		return Keys{}, errors.New("read cluster keys: some keys are missing")
	}
	return k, nil
}

// SavedState is a backup of a cluster's replicated state.
type SavedState struct {
	Keys  Keys
	Index uint64                // index of the last entry included; 0 if there is none
	Term  uint64                // term of an included entry; the restored log continues from it
	State func(io.Writer) error // writes the input for Machine.Restore

	// Removed, if not nil, reports whether the saved state lists a node as removed from the cluster.
	Removed func(nodeID string) bool
}

// Restore makes cfg.DataDir the only node of a new generation of the saved cluster. An empty directory gets a new
// node identity. A node of the same cluster keeps its identity and stored data, and its old Raft log is renamed to
// raft.old-TIME. Restore returns ErrWrongCluster for any other directory, and ErrLocked if it is in use. Other
// nodes set aside their Raft logs when they meet the restored node; see followGeneration.
func Restore(cfg Config, saved SavedState, log *slog.Logger) (Identity, error) {
	if err := cfg.Validate(); err != nil {
		return Identity{}, err
	}
	cfg = cfg.withDefaults()
	lock, err := lockDir(cfg.DataDir)
	if err != nil {
		return Identity{}, err
	}
	defer func() { _ = lock.Close() }()
	if err := finishRestore(cfg.DataDir); err != nil { // an earlier, interrupted restore
		return Identity{}, err
	}
	id, err := restoredIdentity(cfg.DataDir, saved.Keys)
	if err != nil {
		return Identity{}, err
	}
	if saved.Removed != nil && saved.Removed(id.NodeID) {
		return Identity{}, fmt.Errorf("restore: %w: %s belongs to node %s, which was removed before the snapshot was "+
			"saved; use an empty --data-dir", ErrLeft, cfg.DataDir, id.NodeID)
	}
	// Write the new log next to the old one, and swap them only when it is complete.
	next := filepath.Join(cfg.DataDir, raftDir+".new")
	if err := os.RemoveAll(next); err != nil {
		return Identity{}, fmt.Errorf("restore: %w", err)
	}
	if err := writeLog(next, id.NodeID, saved, log); err != nil {
		return Identity{}, errors.Join(err, os.RemoveAll(next))
	}
	if err := commitRestore(cfg.DataDir, next, id); err != nil {
		return Identity{}, fmt.Errorf("restore: %w", err)
	}
	log.Warn("restored the cluster with this node as its only member", "cluster", id.ClusterID, "node", id.NodeID,
		"generation", id.Generation, "index", saved.Index)
	return *id, nil
}

// restoredIdentity returns the identity that the node will have after the restore.
func restoredIdentity(dir string, keys Keys) (*Identity, error) {
	id, err := loadIdentity(dir)
	switch {
	case err != nil:
		return nil, fmt.Errorf("restore: %w", err)
	case id == nil:
		if id, err = newIdentity(keys); err != nil {
			return nil, fmt.Errorf("restore: %w", err)
		}
	case id.Left || id.ClusterID != keys.ClusterID:
		return nil, fmt.Errorf("restore: %w: %s belongs to node %s of cluster %s, but the snapshot is from cluster %s; use an empty --data-dir", ErrWrongCluster, dir, id.NodeID, id.ClusterID, keys.ClusterID)
	}
	if err := id.adoptBackupKeys(keys); err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	id.Generation = nextGeneration(id.Generation, keys.Generation)
	id.RestoredGeneration = id.Generation
	id.Founding, id.Logged = false, true
	return id, nil
}

// nextGeneration returns a generation higher than all known ones. It is based on the time, so that two nodes that
// were recovered or restored independently get different generations and reject each other.
func nextGeneration(known ...uint64) uint64 {
	latest := slices.Max(known)
	now := uint64(time.Now().Unix())
	if !isFuture(generationTime(latest)) {
		return max(latest, now) + 1
	}

	// A clock was wrong. The period is about 12 days, and prime so that scheduled restores get different results.
	const period = 1_000_003
	return latest + 1 + now%period
}

// newIdentity creates the identity of a new node in the cluster that keys belongs to.
func newIdentity(keys Keys) (*Identity, error) {
	id := &Identity{
		NodeID: newNodeID(), ClusterID: keys.ClusterID, CACert: keys.CACert, CAKey: keys.CAKey,
		GossipKey: keys.GossipKey, JoinSecret: keys.JoinSecret, APISecret: keys.APISecret, RetiredCAs: keys.RetiredCAs,
	}
	return id, id.issueCert()
}

// writeLog creates a Raft directory that contains only a snapshot of the saved state, with nodeID as the only voter.
func writeLog(dir, nodeID string, saved SavedState, log *slog.Logger) error {
	store, err := openLogStore(dir, log)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	defer func() { _ = store.bolt.Close() }() // its writes are already synced
	addr, trans := raft.NewInmemTransport("")
	singleVoter := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(nodeID), Address: addr}}}
	index, term := max(saved.Index, 1), max(saved.Term, 1) // Raft ignores the voters of a snapshot at index 0
	sink, err := store.snaps.Create(raft.SnapshotVersionMax, index, term, singleVoter, index, trans)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	if err := saved.State(sink); err != nil {
		return fmt.Errorf("restore: %w", errors.Join(err, sink.Cancel()))
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	// The snapshot already lists the voters, so there is no need for RecoverCluster, which would read it all again.
	// Only the term must be set in the store.
	if err := store.bolt.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	return nil
}

// restoredDir holds a complete new Raft log and its identity until both are moved into place.
const restoredDir = raftDir + ".restored"

// commitRestore atomically replaces the Raft log and the identity. The rename to restoredDir is the commit point:
// after a crash, the next process to open the directory finishes the remaining steps.
func commitRestore(dir, next string, id *Identity) error {
	if err := id.save(next); err != nil {
		return err
	}
	if err := os.Rename(next, filepath.Join(dir, restoredDir)); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(dir); err != nil {
		return err
	}
	return finishRestore(dir)
}

// finishRestore completes a committed restore, if there is one. The caller must hold the directory lock.
func finishRestore(dir string) error {
	_, err := os.Stat(filepath.Join(dir, restoredDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, step := range restoreSteps {
		if err == nil {
			err = step(dir)
		}
	}
	if err != nil {
		return fmt.Errorf("finish the restore of %s: %w", dir, err)
	}
	return nil
}

// restoreSteps are safe to repeat from the start after a crash between any two of them.
var restoreSteps = []func(dir string) error{
	func(dir string) error {
		text, err := os.ReadFile(filepath.Join(dir, restoredDir, identityFile))
		if errors.Is(err, fs.ErrNotExist) {
			return nil // already installed; only the log remains to be moved
		}
		if err != nil {
			return err
		}
		return atomicfile.Write(filepath.Join(dir, identityFile), text)
	},
	func(dir string) error { return removeIfExists(filepath.Join(dir, peersFile)) },
	func(dir string) error {
		current := filepath.Join(dir, raftDir)
		err := os.Rename(current, current+".old-"+time.Now().UTC().Format("20060102-150405.000"))
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	},
	func(dir string) error { return removeIfExists(filepath.Join(dir, restoredDir, identityFile)) },
	func(dir string) error {
		if err := os.Rename(filepath.Join(dir, restoredDir), filepath.Join(dir, raftDir)); err != nil {
			return err
		}
		return atomicfile.SyncDir(dir)
	},
}

func removeIfExists(path string) error {
	err := os.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
