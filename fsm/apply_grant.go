package fsm

import (
	"bytes"
	"fmt"
	"slices"
)

func (tx *txn) addGrant(c *AddGrant) Result {
	g := c.Grant
	if wrong := g.wrong(); wrong != "" {
		return Result{Err: fmt.Errorf("%w: %s", ErrInvalid, wrong)}
	}
	if tx.version < sinceSubgroups && slices.ContainsFunc(g.Repos, IsGroup) { // older nodes reject it
		return Result{Err: fmt.Errorf("%w: write acme/* instead of acme/**", ErrHeldBack)}
	}
	if was, ok := tx.grants.Get(g.Digest); ok {
		if was.Name != g.Name {
			return Result{Err: fmt.Errorf("%w: the token is that of %s", ErrTaken, was.Name)}
		}
		return Result{Known: true}
	}
	tx.dropExpired()
	it, count := tx.grants.Root().Iterator(), 0
	for _, was, ok := it.Next(); ok; _, was, ok = it.Next() {
		if count++; was.Name == g.Name || bytes.Equal(was.Digest[:grantID], g.Digest[:grantID]) {
			return Result{Err: fmt.Errorf("%w: revoke %s first, or take another name", ErrTaken, was.Name)}
		}
	}
	if count >= maxGrants {
		return Result{Err: fmt.Errorf("%w: revoke some: there are %d tokens", ErrTaken, count)}
	}
	g.At = tx.now
	tx.grants.Insert(g.Digest, &g)
	tx.did(Deed{Did: DidAddToken, By: g.By, On: g.Name})
	return Result{}
}

// dropExpired makes room: what is good for nothing is kept for people to see, until the
// next grant comes.
func (tx *txn) dropExpired() {
	var expired [][]byte // an iterator does not outlive a change
	it := tx.grants.Root().Iterator()
	for digest, g, ok := it.Next(); ok; digest, g, ok = it.Next() {
		if g.Expired(tx.now) {
			expired = append(expired, digest)
		}
	}
	for _, digest := range expired {
		tx.grants.Delete(digest)
	}
}

func (tx *txn) removeGrant(c *RemoveGrant) error {
	it := tx.grants.Root().Iterator()
	for digest, g, ok := it.Next(); ok; digest, g, ok = it.Next() {
		if g.ID() == c.ID {
			tx.grants.Delete(digest)
			tx.did(Deed{Did: DidRemoveToken, By: c.By, On: g.Name})
			return nil
		}
	}
	return nil
}
