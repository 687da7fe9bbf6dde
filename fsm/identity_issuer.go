package fsm

// This file stores the keys that sign ID tokens. Package internal/identity creates and uses them.

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

const (
	sealedInIssuer SealedKind = "issuer"

	// AuditIssuerKeysChanged is the audit action of SetIssuerKeys. Its object is the key that signs from then on.
	AuditIssuerKeysChanged AuditAction = "issuer_keys_changed"

	maxIssuerKeys = 16
)

// IssuerKey is a key of the cluster's OIDC issuer.
type IssuerKey struct {
	ID        string    `json:"id"`
	Public    []byte    `json:"public"`           // PKIX, DER
	Sealed    []byte    `json:"sealed,omitempty"` // the private key; empty once the key is retired
	CreatedAt time.Time `json:"created_at"`
	RetiredAt time.Time `json:"retired_at,omitzero"`
}

// SealedFor returns the name to which the ciphertext is bound. It is not a valid name of a secret.
func (k IssuerKey) SealedFor() string { return "issuer:" + k.ID }

// IssuerKeys returns the issuer's keys: the one that signs, the next one, and then the retired ones. It is empty if the
// cluster has never been an issuer.
func (s *State) IssuerKeys() []IssuerKey { return s.issuerKeys }

// SetIssuerKeys replaces the issuer's keys. It does nothing unless Was is the ID of the key that signs, or empty if
// there is none, so concurrent changes do not undo each other. An entry without Sealed keeps the stored private key of
// that ID, unless it is retired.
type SetIssuerKeys struct {
	Was  string      `json:"was,omitempty"`
	Keys []IssuerKey `json:"keys"`
	By   string      `json:"by,omitempty"`
}

func (tx *txn) setIssuerKeys(c *SetIssuerKeys) error {
	if tx.version < stateversion.Outcomes {
		return fmt.Errorf("%w: upgrade all nodes before you use ID tokens", ErrVersionTooNew)
	}
	if len(c.Keys) < 2 || len(c.Keys) > maxIssuerKeys {
		return fmt.Errorf("%w: an issuer has 2 to %d keys", ErrInvalid, maxIssuerKeys)
	}
	var signing string
	if len(tx.issuerKeys) > 0 {
		signing = tx.issuerKeys[0].ID
	}
	if c.Was != signing {
		return nil
	}
	keys := slices.Clone(c.Keys)
	for i := range keys[:2] {
		if old := tx.issuerKeyIndex(keys[i].ID); old >= 0 && len(keys[i].Sealed) == 0 {
			keys[i].Sealed = tx.issuerKeys[old].Sealed // a key rotation may have re-encrypted it since the proposal
		}
		if keys[i].ID == "" || len(keys[i].Sealed) == 0 {
			return fmt.Errorf("%w: the first two keys of an issuer need an ID and a private key", ErrInvalid)
		}
	}
	tx.issuerKeys = keys
	tx.audit(AuditEvent{Did: AuditIssuerKeysChanged, By: c.By, On: keys[0].ID})
	return nil
}

func (s *State) issuerKeyIndex(id string) int {
	return slices.IndexFunc(s.issuerKeys, func(k IssuerKey) bool { return k.ID == id })
}

func (tx *txn) resealIssuerKey(c *Reseal) {
	if i := tx.issuerKeyIndex(c.Name); i >= 0 && bytes.Equal(tx.issuerKeys[i].Sealed, c.Was) {
		tx.issuerKeys = slices.Clone(tx.issuerKeys)
		tx.issuerKeys[i].Sealed = c.Sealed
	}
}

// sameIssuerKeys relies on each change making a copy.
func (s *State) sameIssuerKeys(other *State) bool {
	return len(s.issuerKeys) == len(other.issuerKeys) && (len(s.issuerKeys) == 0 || &s.issuerKeys[0] == &other.issuerKeys[0])
}
