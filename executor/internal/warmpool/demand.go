package warmpool

// This file decides how many warm containers a key needs, and for how long.

import (
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

const (
	idleTimeout = 10 * time.Minute // how long a key has warm containers after its latest use
	// A key is regular after regularJobs jobs. It then has warm containers for regularIdleTimeout, which covers a
	// weekend.
	regularJobs        = 3
	regularIdleTimeout = 3 * 24 * time.Hour
	burstTimeout       = 30 * time.Second // a burst ends this long after a job last found no warm container
	maxKeys            = 64
)

// usage describes the use of a Key.
type usage struct {
	at   time.Time     // of the latest use
	job  *pipeline.Job // the template for new warm containers
	jobs int           // number of jobs, up to regularJobs; forks are not counted

	missedAt time.Time // when a job last found no warm container
	misses   int       // number of such jobs in the current burst
}

// extra returns the number of containers that the key needs in addition to Config.PerKey.
func (u usage) extra(now time.Time) int {
	if now.Sub(u.missedAt) >= burstTimeout {
		return 0
	}
	return u.misses
}

func (u usage) expiry() time.Time {
	if u.jobs >= regularJobs {
		return u.at.Add(regularIdleTimeout)
	}
	return u.at.Add(idleTimeout)
}

// countUse records that a job has started, and stores the template for later containers. The caller holds p.mu.
func (p *Pool) countUse(use Use, now time.Time) {
	key := use.Key
	old, known := p.uses[key]
	u := old
	u.at, u.job = now, use.Job
	if !use.FromFork {
		u.jobs = min(u.jobs+1, regularJobs)
	}
	hit := false
	for _, s := range p.slots {
		hit = hit || s.state == slotTaken && s.ref == use.Ref
	}
	if known && !hit && now.Sub(old.at) < burstTimeout {
		u.misses, u.missedAt = min(u.extra(now)+1, maxSlots), now
	}
	if !known { // a node's containers either mount objects or get them later, so keys of the other kind are obsolete
		maps.DeleteFunc(p.uses, func(other Key, _ usage) bool {
			return other.Image == key.Image && (other.Mirrors == "") != (key.Mirrors == "")
		})
	}
	p.uses[key] = u
	p.unsaved = p.unsaved || u.jobs != old.jobs || !now.Truncate(historyPrecision).Equal(old.at.Truncate(historyPrecision))
	if len(p.uses) > maxKeys {
		delete(p.uses, p.keysByUse()[maxKeys])
	}
}

// keysByUse returns the keys, the most recently used first.
func (p *Pool) keysByUse() []Key {
	keys := make([]Key, 0, len(p.uses))
	for key := range p.uses {
		keys = append(keys, key)
	}
	slices.SortFunc(keys, func(a, b Key) int {
		if order := p.uses[b].at.Compare(p.uses[a].at); order != 0 {
			return order
		}
		return slices.Compare([]string{a.Image, a.Objects}, []string{b.Image, b.Objects})
	})
	return keys
}

// targets divides maxSlots containers among the keys, which are sorted by keysByUse. Each key first gets PerKey
// containers, and a key in a burst gets its extra containers from the rest and from the keys that are idle.
func (p *Pool) targets(keys []Key, now time.Time) map[Key]int {
	targets, left := make(map[Key]int), maxSlots
	grant := func(keys []Key, want func(usage) int) {
		for _, key := range keys {
			n := min(want(p.uses[key]), left)
			targets[key] += n
			left -= n
		}
	}
	active := 0
	for active < len(keys) && now.Sub(p.uses[keys[active]].at) < burstTimeout {
		active++
	}
	base := func(usage) int { return p.cfg.PerKey }
	grant(keys[:active], base)
	grant(keys[:active], func(u usage) int { return u.extra(now) })
	grant(keys[active:], base)
	return targets
}

// expireUses forgets the keys that have been idle for too long. It returns the time until the next key or burst
// expires.
func (p *Pool) expireUses(now time.Time) time.Duration {
	next := idleTimeout
	for key, u := range p.uses {
		if left := u.expiry().Sub(now); left <= 0 {
			delete(p.uses, key)
		} else {
			next = min(next, left)
		}
		if u.extra(now) > 0 {
			next = min(next, u.missedAt.Add(burstTimeout).Sub(now))
		}
	}
	return next
}
