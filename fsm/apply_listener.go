package fsm

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

func (tx *txn) setListener(c *SetListener) error {
	next := c.Listener
	class, short, _ := strings.Cut(next.Name, "/")
	if short == "" || next.URL == "" || len(next.Sealed) == 0 || strings.ContainsRune(next.Name, 0) || (class == "webhook") != (next.Kind == KindWebhook) {
		return fmt.Errorf("%w: a listener wants a name, a URL and a secret", ErrInvalid)
	}
	if tx.version < 3 { // a node of before would not tell it
		return ErrHeldBack
	}
	was, known := tx.listeners.Get([]byte(next.Name))
	if !known && tx.countListeners() >= maxListeners {
		return ErrTooMany
	}
	next.At, next.Waiting, next.Dropped = tx.now, 0, 0
	next.Fails, next.RestUntil, next.Spared, next.Last = 0, time.Time{}, false, nil
	if known {
		next.Waiting, next.Dropped = was.Waiting, was.Dropped
		tx.forgive(next.Name)
	}
	tx.putListener(&next)
	tx.did(aboutListener(&next, next.By, DidSetForge, DidSetWebhook))
	return nil
}

// forgive has a listener be told what it refused: it was set anew.
func (tx *txn) forgive(to string) {
	for _, n := range tx.noticesTo(to) {
		if n.Refused {
			next := *n
			next.Refused = false
			next.Tries++
			tx.notices.Insert(n.key(), &next)
		}
	}
}

func (tx *txn) removeListener(c *RemoveListener) error {
	l, known := tx.listeners.Get([]byte(c.Name))
	if !known {
		return nil
	}
	for _, n := range tx.noticesTo(c.Name) {
		tx.dropNotice(n)
	}
	tx.listeners.Delete([]byte(c.Name))
	tx.did(aboutListener(l, c.By, DidRemoveForge, DidRemoveWebhook))
	return nil
}

func (tx *txn) putListener(l *Listener) { tx.listeners.Insert([]byte(l.Name), l) }

func (tx *txn) countListeners() (n int) {
	each(tx.listeners.Root(), nil, func(*Listener) { n++ })
	return n
}

func aboutListener(l *Listener, by string, forge, webhook Did) Deed {
	if l.Kind == KindWebhook {
		forge = webhook
	}
	return Deed{Did: forge, By: by, On: l.Short()}
}

// forgeOf is the forge whose address is the longest that a repository lies below.
func (tx *txn) forgeOf(address string) (*Listener, bool) {
	for address != "" {
		if l, ok := tx.listeners.Get([]byte(ForgeListener(address))); ok {
			return l, true
		}
		address = address[:max(strings.LastIndexByte(address, '/'), 0)]
	}
	return nil, false
}

// wants reports whether a webhook is to hear of a build.
func (l *Listener) wants(b *Build, version uint) bool {
	if len(l.On) > 0 && !slices.Contains(l.On, b.Status) {
		return false
	}
	if version >= sinceSubgroups {
		return l.Repos == "" || MatchRepo(l.Repos, b.Commit.Repo)
	}
	matched, err := path.Match(l.Repos, b.Commit.Repo)
	return l.Repos == "" || matched && err == nil
}
