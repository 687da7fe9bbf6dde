package fsm

import (
	"fmt"
	"strings"
)

func (tx *txn) setSecret(c *SetSecret) error {
	s := c.Secret
	if s.Name == "" || len(s.Sealed) == 0 || strings.ContainsRune(s.Repo+s.Name, 0) {
		return fmt.Errorf("%w: a secret requires a name and a value", ErrInvalid)
	}
	s.At = tx.now
	tx.secrets.Insert(nameKey(s.Repo, s.Name), &s)
	tx.audit(secretAuditEvent(AuditSecretSet, s.By, s.Repo, s.Name))
	return nil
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
func nameKey(names ...string) []byte { return []byte(strings.Join(names, "\x00")) }
