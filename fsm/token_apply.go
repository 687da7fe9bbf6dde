package fsm

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func (tx *txn) addAPIToken(c *AddAPIToken) Result {
	token := c.Grant
	if problem := token.validationMessage(); problem != "" {
		return Result{Err: fmt.Errorf("%w: %s", ErrInvalid, problem)}
	}
	if tx.version < stateversion.Order && slices.ContainsFunc(token.Repos, IsGroup) { // older nodes reject it
		return Result{Err: fmt.Errorf("%w: write acme/* instead of acme/**", ErrVersionTooNew)}
	}
	if existing, ok := tx.apiTokens.Get(token.Digest); ok {
		if existing.Name != token.Name {
			return Result{Err: fmt.Errorf("%w: its value is in use under the name %s", ErrTokenConflict, existing.Name)}
		}
		return Result{Known: true}
	}
	tx.deleteExpiredTokens()
	it, count := tx.apiTokens.Root().Iterator(), 0
	for _, existing, ok := it.Next(); ok; _, existing, ok = it.Next() {
		if count++; existing.Name == token.Name || bytes.Equal(existing.Digest[:tokenIDLen], token.Digest[:tokenIDLen]) {
			return Result{Err: fmt.Errorf("%w: revoke %s first, or choose another name", ErrTokenConflict, existing.Name)}
		}
	}
	if count >= maxAPITokens {
		return Result{Err: fmt.Errorf("%w: the limit of %d tokens is reached; revoke some first", ErrTokenConflict, count)}
	}
	token.At = tx.now
	tx.apiTokens.Insert(token.Digest, &token)
	tx.audit(AuditEvent{Did: AuditTokenCreated, By: token.By, On: token.Name})
	return Result{}
}

// deleteExpiredTokens deletes the expired tokens. They stay visible to users until the next token is added.
func (tx *txn) deleteExpiredTokens() {
	var expired [][]byte // modifying the tree invalidates its iterators
	it := tx.apiTokens.Root().Iterator()
	for digest, token, ok := it.Next(); ok; digest, token, ok = it.Next() {
		if token.Expired(tx.now.Add(-tx.unsettled)) {
			expired = append(expired, digest)
		}
	}
	for _, digest := range expired {
		tx.apiTokens.Delete(digest)
	}
}

func (tx *txn) removeAPIToken(c *RemoveAPIToken) error {
	it := tx.apiTokens.Root().Iterator()
	for digest, token, ok := it.Next(); ok; digest, token, ok = it.Next() {
		if token.ID() == c.ID {
			tx.apiTokens.Delete(digest)
			tx.audit(AuditEvent{Did: AuditTokenRevoked, By: c.By, On: token.Name})
			return nil
		}
	}
	return nil
}
