package cluster

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// maxRetiredSecrets limits Identity.RetiredSecrets. A job would have to run through more rotations than this to lose
// access to its secrets.
const maxRetiredSecrets = 8

// KeySet holds the shared secrets that a key rotation replaces together.
type KeySet struct {
	CACert     []byte `json:"ca_cert"` // DER, like CAKey
	CAKey      []byte `json:"ca_key"`
	GossipKey  []byte `json:"gossip_key"`
	JoinSecret []byte `json:"join_secret"`
	APISecret  []byte `json:"api_secret"`
}

// NewKeySet generates keys for a cluster.
func NewKeySet(clusterID string) (KeySet, error) {
	k := KeySet{GossipKey: randomBytes(32), JoinSecret: randomBytes(secretSize), APISecret: randomBytes(32)}
	var err error
	k.CACert, k.CAKey, err = newCA(clusterID)
	return k, err
}

// Fingerprint identifies the keys without revealing them. It is a digest of the CA certificate, which is public.
func (k KeySet) Fingerprint() string { return fingerprintOf(k.CACert) }

func fingerprintOf(caCert []byte) string {
	sum := sha256.Sum256(caCert)
	return hex.EncodeToString(sum[:digestSize])
}

func (k KeySet) validate() error {
	if len(k.CACert) == 0 || len(k.CAKey) == 0 || len(k.GossipKey) != 32 || len(k.JoinSecret) != secretSize ||
		len(k.APISecret) != 32 {
		return errors.New("some keys are missing")
	}
	return nil
}

// KeyFence orders the requests of key rotations. It is the position in the Raft log of the decision that a request
// carries out. A node rejects a request that is older than the last one it applied, such as one from a former leader.
type KeyFence struct {
	Generation uint64 `json:"generation"`
	Index      uint64 `json:"index"`
}

func (f KeyFence) before(other KeyFence) bool {
	return f.Generation < other.Generation || f.Generation == other.Generation && f.Index < other.Index
}

// CurrentKeys returns the keys that the node uses.
func (id *Identity) CurrentKeys() KeySet {
	return KeySet{id.CACert, id.CAKey, id.GossipKey, id.JoinSecret, id.APISecret}
}

// AcceptedKeys returns the keys with which peers and clients can authenticate. The current keys come first. There is a
// second set only during a key rotation.
func (id *Identity) AcceptedKeys() []KeySet {
	all := []KeySet{id.CurrentKeys()}
	for _, other := range []*KeySet{id.NextKeys, id.PreviousKeys} {
		if other != nil {
			all = append(all, *other)
		}
	}
	return all
}

// DecryptionSecrets returns the API secrets other than the current one from which sealed values may derive.
func (id *Identity) DecryptionSecrets() [][]byte {
	if id.NextKeys == nil {
		return id.RetiredSecrets
	}
	return append([][]byte{id.NextKeys.APISecret}, id.RetiredSecrets...)
}

func (id *Identity) rotating() bool { return id.NextKeys != nil || id.PreviousKeys != nil }

// knowsCA reports whether the node accepts or has retired the CA with this fingerprint.
func (id *Identity) knowsCA(fingerprint string) bool {
	return slices.ContainsFunc(id.AcceptedKeys(), func(k KeySet) bool { return k.Fingerprint() == fingerprint }) ||
		hasRetirement(id.RetiredCAs, fingerprint) || slices.Contains(id.FormerCAs, fingerprint)
}

// rememberCAs adds the current and the retired CAs to FormerCAs, before the node takes another list of retired CAs.
func (id *Identity) rememberCAs() {
	id.FormerCAs = append(slices.Clone(id.FormerCAs), fingerprintOf(id.CACert))
	for _, der := range id.RetiredCAs {
		if cert, err := x509.ParseCertificate(der); err == nil {
			id.FormerCAs = append(id.FormerCAs, strings.TrimPrefix(cert.Subject.CommonName, retirementPrefix))
		}
	}
	slices.Sort(id.FormerCAs)
	id.FormerCAs = slices.Compact(id.FormerCAs)
}

// setKeys replaces the current keys, and gives the node a new private key and certificate.
func (id *Identity) setKeys(k KeySet) error {
	replaced := id.APISecret
	id.CACert, id.CAKey, id.GossipKey = k.CACert, k.CAKey, k.GossipKey
	id.JoinSecret, id.APISecret = k.JoinSecret, k.APISecret
	id.NextKeys, id.PreviousKeys = nil, nil
	id.keepForDecryption(replaced)
	return id.issueCert()
}

// keepForDecryption adds secrets to the front of RetiredSecrets.
func (id *Identity) keepForDecryption(secrets ...[]byte) {
	var kept [][]byte
	for _, secret := range slices.Concat(secrets, id.RetiredSecrets) {
		same := func(other []byte) bool { return bytes.Equal(secret, other) }
		if len(secret) > 0 && !same(id.APISecret) && !slices.ContainsFunc(kept, same) {
			kept = append(kept, secret)
		}
	}

	id.RetiredSecrets = kept
	id.addGatewaySeeds() // before the oldest are dropped
	id.RetiredSecrets = kept[:min(len(kept), maxRetiredSecrets)]
}

// storeKeys makes the node accept k without using it yet.
func (id *Identity) storeKeys(k KeySet) error {
	if err := k.validate(); err != nil {
		return err
	}
	if k.Fingerprint() != id.CurrentKeys().Fingerprint() {
		id.NextKeys, id.PreviousKeys = &k, nil
	}
	return nil
}

// activateKeys makes the node use the stored keys with this fingerprint. It still accepts the previous keys.
func (id *Identity) activateKeys(fingerprint string) error {
	previous := id.CurrentKeys()
	if previous.Fingerprint() == fingerprint {
		return nil
	}
	if id.NextKeys == nil || id.NextKeys.Fingerprint() != fingerprint {
		return fmt.Errorf("the node does not have the keys %s", fingerprint)
	}
	retirement, err := newRetirement(previous)
	if err != nil {
		return err
	}
	if err := id.setKeys(*id.NextKeys); err != nil {
		return err
	}
	id.PreviousKeys, id.RetiredCAs = &previous, append([][]byte{retirement}, id.RetiredCAs...)
	return nil
}

// retireKeys makes the node accept only the keys with this fingerprint.
func (id *Identity) retireKeys(fingerprint string) error {
	if err := id.activateKeys(fingerprint); err != nil {
		return err
	}
	id.NextKeys, id.PreviousKeys = nil, nil
	return nil
}

// Knows reports whether k is the set of keys with this fingerprint, or a successor of it.
func (k Keys) Knows(fingerprint string) bool {
	return fingerprintOf(k.CACert) == fingerprint || hasRetirement(k.RetiredCAs, fingerprint)
}

// adoptBackupKeys prepares the identity for the state in a backup. A node whose keys are newer than the backup's keeps
// them, so that a restore does not make replaced tokens valid again.
func (id *Identity) adoptBackupKeys(keys Keys) error {
	saved := KeySet{keys.CACert, keys.CAKey, keys.GossipKey, keys.JoinSecret, keys.APISecret}
	if !hasRetirement(id.RetiredCAs, saved.Fingerprint()) && id.CurrentKeys().Fingerprint() != saved.Fingerprint() {
		id.rememberCAs()
		if err := id.setKeys(saved); err != nil {
			return err
		}
		id.RetiredCAs = keys.RetiredCAs
	}
	id.keepForDecryption(append([][]byte{keys.APISecret}, keys.OtherSecrets...)...)
	id.addGatewaySeeds(keys.GatewaySeeds...)
	id.NextKeys, id.PreviousKeys = nil, nil
	return nil
}
