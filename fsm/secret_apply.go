package fsm

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func (tx *txn) setSecret(c *SetSecret) error {
	s := c.Secret
	if s.Name == "" || len(s.Sealed) == 0 || strings.ContainsRune(s.Repo+s.Name, 0) {
		return fmt.Errorf("%w: a secret requires a name and a value", ErrInvalid)
	}
	if s.Restriction.Restricts() && tx.version < stateversion.Trust {
		return errRestrictionTooNew
	}
	if s.Restriction.LimitsImages() && tx.version < stateversion.Outputs {
		return errImagesTooNew
	}
	if env, _ := SplitSecretName(s.Name); env != "" && tx.version >= stateversion.Trust {
		if _, ok := tx.policy().environment(s.Repo, env); !ok {
			return ErrUnknownEnvironment
		}
	}
	s.At, s.Restriction = tx.now, nil
	if old, ok := tx.secrets.Get(nameKey(s.Repo, s.Name)); ok {
		s.Restriction = old.Restriction
	}
	tx.secrets.Insert(nameKey(s.Repo, s.Name), &s)
	tx.audit(secretAuditEvent(AuditSecretSet, s.By, s.Repo, s.Name))
	if r := c.Secret.Restriction; r != nil {
		tx.setRestriction(s, r, s.By)
	}
	return nil
}

var (
	errRestrictionTooNew = fmt.Errorf("%w: upgrade all nodes before you restrict a secret", ErrVersionTooNew)
	errImagesTooNew      = fmt.Errorf("%w: upgrade all nodes before you restrict a secret to images", ErrVersionTooNew)
)

func (tx *txn) restrictSecret(c *RestrictSecret) error {
	s, ok := tx.secrets.Get(nameKey(c.Repo, c.Name))
	switch {
	case tx.version < stateversion.Trust:
		return errRestrictionTooNew
	case tx.version < stateversion.Outputs && c.Restriction.LimitsImages():
		return errImagesTooNew
	case !ok:
		return ErrUnknownSecret
	}
	tx.setRestriction(*s, &c.Restriction, c.By)
	return nil
}

// setRestriction stores s with another restriction, which may be empty.
func (tx *txn) setRestriction(s Secret, r *Restriction, by string) {
	switch {
	case r.Restricts() || r.LimitsImages():
		s.Restriction = r
		tx.audit(secretAuditEvent(AuditSecretRestricted, by, s.Repo, s.Name))
		if r.Restricts() {
			tx.pinCloneURL(s.Repo, by)
		}
	case s.Restriction != nil:
		s.Restriction = nil
		tx.audit(secretAuditEvent(AuditSecretUnrestricted, by, s.Repo, s.Name))
	}
	tx.secrets.Insert(nameKey(s.Repo, s.Name), &s)
}

func (tx *txn) removeSecret(c *RemoveSecret) error {
	if _, existed := tx.secrets.Delete(nameKey(c.Repo, c.Name)); existed {
		tx.audit(secretAuditEvent(AuditSecretRemoved, c.By, c.Repo, c.Name))
	}
	return nil
}

// secretAuditEvent returns the audit event for a change to a secret. It contains the name but never the value.
func secretAuditEvent(action AuditAction, by, repo, name string) AuditEvent {
	event := AuditEvent{Did: action, By: by, On: name, Repo: repo}
	if host, ok := strings.CutPrefix(name, RegistrySecret("")); ok {
		event.On, event.Did = host, AuditRegistryRemoved
		if action == AuditSecretSet {
			event.Did = AuditRegistrySet
		}
	}
	return event
}

// nameKey joins names into a tree key. Only the last name may contain a NUL byte.
func nameKey(names ...string) []byte {
	size := max(0, len(names)-1)
	for _, name := range names {
		size += len(name)
	}

	key := make([]byte, 0, size)
	for i, name := range names {
		if i > 0 {
			key = append(key, 0)
		}
		key = append(key, name...)
	}
	return key
}
