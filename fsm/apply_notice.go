package fsm

import "time"

// notify has everybody told who wants to know how a build stands.
func (tx *txn) notify(b *Build) {
	if _, _, any := tx.listeners.Root().Minimum(); !any {
		return
	}
	tx.notifyForge(b)
	var to []*Listener
	each(tx.listeners.Root(), []byte(WebhookListener("")), func(l *Listener) {
		if l.wants(b, tx.version) {
			to = append(to, l)
		}
	})
	for _, l := range to {
		tx.tellListener(l, b)
	}
}

// notifyForge has only the commit's forge told.
func (tx *txn) notifyForge(b *Build) {
	if forge, ok := tx.forgeOf(b.Commit.Address()); ok && !b.Unreported {
		tx.tellListener(forge, b)
	}
}

func (tx *txn) tellListener(l *Listener, b *Build) {
	n := &Notice{Seq: tx.nextNotice, To: l.Name, At: tx.now, Build: b}
	if l.Kind == KindGitLab && tx.version >= sinceRefStatus {
		tx.dropOutdated(n) // a notice from before the upgrade has no Ref
		n.Ref = b.Commit.Ref
	}
	tx.addNotice(l, n)
	tx.nextNotice++
}

// dropOutdated drops the pending notice for the same place as n, if there is one.
func (tx *txn) dropOutdated(n *Notice) {
	if seq, pending := tx.places.Get(n.placeKey()); pending {
		if old, ok := tx.notices.Get(noticeKey(n.To, seq)); ok {
			tx.dropNotice(old)
		}
	}
}

// addNotice takes the place of what a forge was to show there: only the newest counts.
func (tx *txn) addNotice(l *Listener, n *Notice) {
	if l.Kind != KindWebhook {
		tx.dropOutdated(n)
	}
	tx.putNotice(n)
	next, _ := tx.listeners.Get([]byte(n.To)) // without the one that was dropped
	counted := *next
	counted.Waiting++
	if counted.Waiting > maxNotices {
		counted.Dropped++
		tx.putListener(&counted)
		tx.dropNotice(tx.oldestNotice(n.To))
		return
	}
	tx.putListener(&counted)
}

func (tx *txn) putNotice(n *Notice) {
	tx.notices.Insert(n.key(), n)
	if l, ok := tx.listeners.Get([]byte(n.To)); ok && l.Kind != KindWebhook {
		tx.places.Insert(n.placeKey(), n.Seq)
	}
}

// dropNotice forgets a notice that is there.
func (tx *txn) dropNotice(n *Notice) {
	tx.notices.Delete(n.key())
	if seq, ok := tx.places.Get(n.placeKey()); ok && seq == n.Seq {
		tx.places.Delete(n.placeKey())
	}
	l, _ := tx.listeners.Get([]byte(n.To))
	next := *l
	next.Waiting--
	tx.putListener(&next)
}

// noticesTo are all that wait for a listener, in a list: the tree may be changed meanwhile.
func (tx *txn) noticesTo(name string) (all []*Notice) {
	each(tx.notices.Root(), nameKey(name, ""), func(n *Notice) { all = append(all, n) })
	return all
}

// oldestNotice is the one that waits longest for a listener; nil where none does.
func (tx *txn) oldestNotice(to string) *Notice {
	it := tx.notices.Root().Iterator()
	it.SeekPrefix(nameKey(to, ""))
	_, n, _ := it.Next()
	return n
}

// settleNotice takes a listener's answer. One to a notice that is not there any more, or
// was answered before, changes nothing.
func (tx *txn) settleNotice(c *SettleNotice) error {
	n, waits := tx.notices.Get(noticeKey(c.To, c.Seq))
	if !waits || n.Tries != c.Try || n.Refused {
		return nil
	}
	answer := c.Answer
	answer.At, answer.Build = tx.now, n.Build.ID
	tx.heed(c.To, &answer)
	switch answer.Fate {
	case FateTaken:
		tx.dropNotice(n)
	case FateRefused:
		next := *n
		next.Refused = true
		tx.notices.Insert(n.key(), &next)
		if _, kept := tx.builds.Get(n.Build.ID.key()); kept && n.Build.Status.Terminal() {
			tx.mark(n.Build.ID, wholeBuild, answer.Code, TurnUntold)
		}
	default:
		next := *n
		next.Tries++
		tx.notices.Insert(n.key(), &next)
		tx.giveUp(c.To)
	}
	return nil
}

// heed keeps a listener's answer, and leaves it alone for a while where it gave none.
func (tx *txn) heed(name string, a *Answer) {
	l, _ := tx.listeners.Get([]byte(name))
	next := *l
	next.Last = a
	next.Fails, next.RestUntil, next.Spared = 0, time.Time{}, false
	if a.Fate == FateFailed {
		next.Fails = l.Fails + 1
		rest := min(restFirst<<min(l.Fails, 10), MaxRest)
		if a.Spare > 0 {
			next.Spared = true
			rest = max(rest, min(a.Spare, MaxSpare))
		}
		next.RestUntil = tx.now.Add(rest)
	}
	tx.putListener(&next)
}

// giveUp drops what a webhook was to hear of for too long.
func (tx *txn) giveUp(to string) {
	for {
		l, _ := tx.listeners.Get([]byte(to))
		n := tx.oldestNotice(to)
		if l.Kind != KindWebhook || n == nil || tx.now.Sub(n.At) < maxNoticeAge {
			return
		}
		next := *l
		next.Dropped++
		tx.putListener(&next)
		tx.dropNotice(n)
	}
}

func noticeKey(to string, seq uint64) []byte { return nameKey(to, string(seqKey(seq))) }

func (n *Notice) key() []byte { return noticeKey(n.To, n.Seq) }

func (n *Notice) placeKey() []byte { return nameKey(n.To, n.Place()) }
