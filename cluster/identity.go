package cluster

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/internal/lib/gatewayseed"
)

const (
	identityFile = "identity.json"
	lockFile     = "lock"
	raftDir      = "raft"
)

// Identity identifies a node. It is created when the node bootstraps or joins a cluster, and from then on it alone
// determines how the node starts. It contains secrets.
type Identity struct {
	NodeID      string `json:"node_id"`
	ClusterID   string `json:"cluster_id"`
	Generation  uint64 `json:"generation"`  // starts at 1; increased by Recover and Restore
	Incarnation uint64 `json:"incarnation"` // 1 at the first start; see nextIncarnation

	CACert []byte `json:"ca_cert"` // DER, like the next three fields
	CAKey  []byte `json:"ca_key"`
	Cert   []byte `json:"cert"`
	Key    []byte `json:"key"`

	GossipKey  []byte `json:"gossip_key"`  // 32 bytes
	JoinSecret []byte `json:"join_secret"` // 16 bytes
	APISecret  []byte `json:"api_secret"`  // 32 bytes, the same on all nodes

	// During a key rotation, the node also accepts NextKeys or PreviousKeys.
	NextKeys     *KeySet  `json:"next_keys,omitempty"`
	PreviousKeys *KeySet  `json:"previous_keys,omitempty"`
	KeyFence     KeyFence `json:"key_fence,omitzero"`
	// RetiredCAs has a certificate from newRetirement for each earlier CA, newest first.
	RetiredCAs [][]byte `json:"retired_cas,omitempty"`
	// FormerCAs has the fingerprints of CAs that this node once used. After a restore of an older backup, the cluster
	// does not list them as retired, but the node may still be started with their join token.
	FormerCAs []string `json:"former_cas,omitempty"`
	// RetiredSecrets are earlier values of APISecret, newest first. They are not accepted for authentication. They
	// only decrypt values that were sealed before a rotation, such as the secrets of a job that is still running.
	RetiredSecrets [][]byte `json:"retired_secrets,omitempty"`
	// GatewaySeeds has one entry for each earlier APISecret, sorted. They only identify the cluster to workers.
	GatewaySeeds []gatewayseed.Seed `json:"gateway_seeds,omitempty"`

	// The last generations that Recover and Restore started on this node.
	RecoveredGeneration uint64 `json:"recovered_generation,omitempty"`
	RestoredGeneration  uint64 `json:"restored_generation,omitempty"`

	Founding bool `json:"founding,omitempty"` // the initial configuration is not in the Raft log yet
	Logged   bool `json:"logged,omitempty"`   // has taken part in Raft, so its store must exist
	Left     bool `json:"left,omitempty"`     // has permanently left the cluster
}

// Series returns the namespace of the cluster's message sequence numbers. A restored cluster reuses numbers, so it
// gets a new series. Otherwise a receiver would discard the new messages as duplicates.
func (id *Identity) Series() string {
	if id.Generation <= 1 {
		return id.ClusterID
	}
	return fmt.Sprintf("%s-%d", id.ClusterID, id.Generation)
}

// nextIncarnation returns the incarnation for a restart. It follows the clock, so that a node that starts from an old
// copy of its data directory still gets a higher one than all its earlier starts.
func nextIncarnation(last uint64, now time.Time) uint64 {
	return max(last+1, uint64(max(0, now.UnixMilli())))
}

func (id *Identity) token() token {
	t := token{digest: caDigest(id.CACert), secret: id.JoinSecret}
	if len(id.RetiredCAs) > 0 {
		t.cluster = clusterTag(id.ClusterID)
	}
	return t
}

// newClusterIdentity creates the identity of the first node of a new cluster.
func newClusterIdentity() (*Identity, error) {
	id := &Identity{NodeID: newNodeID(), ClusterID: hex.EncodeToString(randomBytes(16)), Generation: 1, Founding: true}
	keys, err := NewKeySet(id.ClusterID)
	if err != nil {
		return nil, err
	}
	return id, id.setKeys(keys)
}

// issueCert generates the node's key and signs its certificate with the cluster's CA.
func (id *Identity) issueCert() error {
	key, keyDER, err := newKey()
	if err != nil {
		return err
	}
	request, err := newRequest(id.NodeID, key)
	if err != nil {
		return err
	}
	id.Key = keyDER
	id.Cert, err = signRequest(id, id.NodeID, request)
	return err
}

func newNodeID() string { return hex.EncodeToString(randomBytes(8)) }

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never returns an error; it crashes the process instead
	return b
}

// loadIdentity reads the identity, and returns nil if there is none. It rejects a Raft log without an identity,
// whose cluster is unknown, and an identity without its log, whose votes are unknown.
func loadIdentity(dir string) (*Identity, error) {
	hasLog, err := hasLogStore(dir)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(filepath.Join(dir, identityFile))
	if errors.Is(err, fs.ErrNotExist) {
		if hasLog {
			return nil, fmt.Errorf("%w: %s has a Raft log but no %s; restore that file, or move the directory away and join again", ErrDamaged, dir, identityFile)
		}
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read identity: %w", err)
	}
	id := &Identity{}
	if err := json.Unmarshal(text, id); err != nil {
		return nil, fmt.Errorf("%w: read %s: %w", ErrDamaged, filepath.Join(dir, identityFile), err)
	}
	if id.NodeID == "" || id.ClusterID == "" || len(id.GossipKey) != 32 || len(id.Cert) == 0 {
		return nil, fmt.Errorf("%w: %s is incomplete", ErrDamaged, filepath.Join(dir, identityFile))
	}
	if id.Logged && !hasLog {
		return nil, fmt.Errorf("%w: node %s had a Raft log but its store %s is missing; move the directory away and join again", ErrDamaged, id.NodeID, filepath.Join(dir, raftDir))
	}

	id.addGatewaySeeds() // earlier releases store only RetiredSecrets
	return id, nil
}

func hasLogStore(dir string) (bool, error) {
	info, err := os.Stat(filepath.Join(dir, raftDir, storeFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("check for a Raft log: %w", err)
	}
	return info.Size() > 0, nil // an empty file was never initialized, or was truncated
}

func (id *Identity) save(dir string) error {
	text, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return fmt.Errorf("marshal identity: %w", err)
	}
	if err := atomicfile.Write(filepath.Join(dir, identityFile), append(text, '\n')); err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	return nil
}

// lockDir locks the data directory against other processes until the returned file is closed.
func lockDir(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	f, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open lock: %w", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("open %s: %w", dir, ErrLocked)
		}
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	return f, nil
}
