package fsm

import (
	"bytes"
	"fmt"
	"iter"
)

// SealedKind is the kind of record that holds an encrypted value.
type SealedKind string

// The kinds of sealed values.
const (
	SealedInSecret  SealedKind = "secret"
	SealedInTarget  SealedKind = "target"
	SealedInSetting SealedKind = "setting"
)

// SealedValue is an encrypted value in the state.
type SealedValue struct {
	Kind      SealedKind
	Repo      string // the record's scope, to which the ciphertext is bound
	Name      string // the record's name
	SealedFor string // the name to which the ciphertext is bound
	Sealed    []byte
}

// SealedValues yields every encrypted value in the state. A key rotation re-encrypts only these, so a new kind of
// sealed value must be added here, to SameSealedValues and to reseal.
func (s *State) SealedValues() iter.Seq[SealedValue] {
	return func(yield func(SealedValue) bool) {
		for _, v := range s.ACMEFiles("") {
			if !yield(SealedValue{SealedInACME, "", v.Key, v.SealedFor(), v.Sealed}) {
				return
			}
		}
		for _, k := range s.issuerKeys {
			if len(k.Sealed) > 0 && !yield(SealedValue{sealedInIssuer, "", k.ID, k.SealedFor(), k.Sealed}) {
				return
			}
		}
		for v := range values(s.secrets) {
			if !yield(SealedValue{SealedInSecret, v.Repo, v.Name, v.Name, v.Sealed}) {
				return
			}
		}
		if !s.signIn.sealedValues(yield) {
			return
		}
		for v := range values(s.targets) {
			if !yield(SealedValue{SealedInTarget, "", v.Name, v.SealedFor(), v.Sealed}) {
				return
			}
			for _, t := range v.JobTokens {
				if !yield(SealedValue{sealedInJobToken, "", v.Name, t.SealedFor(v), t.Sealed}) {
					return
				}
			}
		}
		for v := range values(s.settings) {
			if len(v.Sealed) > 0 && !yield(SealedValue{SealedInSetting, v.Repo, v.Name, SealedSetting(v.Name), v.Sealed}) {
				return
			}
		}
	}
}

// SameSealedValues reports in constant time whether s certainly has the same sealed values as an earlier state.
func (s *State) SameSealedValues(earlier *State) bool {
	if s.signIn != earlier.signIn || !s.sameIssuerKeys(earlier) {
		return false
	}
	return s.secrets.Root() == earlier.secrets.Root() && s.targets.Root() == earlier.targets.Root() &&
		s.acme == earlier.acme && s.settings.Root() == earlier.settings.Root()
}

// Reseal replaces a ciphertext with one of the same value under another key. It does nothing if the record no longer
// holds Was, so a value that was set or deleted in the meantime wins. The record's author and time stay the same.
type Reseal struct {
	Kind   SealedKind `json:"kind"`
	Repo   string     `json:"repo,omitempty"`
	Name   string     `json:"name"`
	Was    []byte     `json:"was"`
	Sealed []byte     `json:"sealed"`
}

func (tx *txn) reseal(c *Reseal) error {
	if len(c.Was) == 0 || len(c.Sealed) == 0 {
		return fmt.Errorf("%w: re-encryption requires the old and the new ciphertext", ErrInvalid)
	}
	tx.dropResealed(c.Repo)
	switch c.Kind {
	case SealedInACME:
		tx.resealACME(c)
	case sealedInIssuer:
		tx.resealIssuerKey(c)
	case SealedInSecret:
		if old, ok := tx.secrets.Get(nameKey(c.Repo, c.Name)); ok && bytes.Equal(old.Sealed, c.Was) {
			next := *old
			next.Sealed = c.Sealed
			tx.secrets.Insert(nameKey(c.Repo, c.Name), &next)
		}
	case SealedInProvider, SealedInPerson:
		tx.signIn.reseal(c)
	case SealedInTarget:
		if old, ok := tx.targets.Get([]byte(c.Name)); ok && bytes.Equal(old.Sealed, c.Was) {
			next := *old
			next.Sealed = c.Sealed
			tx.putTarget(&next)
		}
	case sealedInJobToken:
		tx.resealJobToken(c)
	case SealedInSetting:
		if old, ok := tx.settings.Get(nameKey(c.Repo, c.Name)); ok && bytes.Equal(old.Sealed, c.Was) {
			next := *old
			next.Sealed = c.Sealed
			tx.putSetting(&next)
		}
	default:
		return fmt.Errorf("%w: unknown kind of sealed value %q", ErrInvalid, c.Kind)
	}
	return nil
}
