package fsm

// The state's time follows the leader's clock, also backwards. Times are therefore only for display, delays and expiry.
// Order comes from the log index.

import (
	"cmp"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// instant orders the ends of jobs. Those from before state version 12 have no index, and come first. Their times never
// decreased.
type instant struct {
	index uint64
	at    time.Time
}

func (i instant) compare(other instant) int {
	return cmp.Or(cmp.Compare(i.index, other.index), i.at.Compare(other.at))
}

// followsAssignment reports whether i is after the placement of an attempt.
func (i instant) followsAssignment(a Attempt) bool {
	if i.index == 0 {
		return i.at.After(a.AssignedAt)
	}
	return i.compare(instant{a.Token.Index, a.AssignedAt}) > 0
}

func (j *Job) end() instant       { return instant{j.EndIndex, j.EndedAt} }
func (a *Attempt) end() instant   { return instant{a.EndIndex, a.EndedAt} }
func (r *jobRecord) end() instant { return instant{r.EndIndex, r.EndedAt} }

// endIndex returns the EndIndex of a job or an attempt that ends now.
func (tx *txn) endIndex() uint64 {
	if tx.version < stateversion.SafeDefaults {
		return 0
	}
	return tx.index
}

// setBack records a large step back of the state's time. Either clock may have been the wrong one. If the time later
// jumps forward as far, the dates in between count as too early.
type setBack struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`

	// Until is the last time before the jump forward, and Jump is its length. Both are zero until then.
	Until time.Time     `json:"until,omitzero"`
	Jump  time.Duration `json:"jump,omitempty"`
}

// covers reports whether the clock showed t while it was behind.
func (b setBack) covers(t time.Time) bool {
	return b.Jump > 0 && t.After(b.To.Add(-maxClockSkew)) && t.Before(b.Until.Add(maxClockSkew))
}

// CorrectedTime returns the time from which to count the age of something that is dated t. It is later than t if the
// date may come from a clock that was far behind.
func (s *State) CorrectedTime(t time.Time) time.Time {
	var jump time.Duration
	for _, b := range s.setBacks {
		if b.covers(t) {
			jump = max(jump, b.Jump)
		}
	}
	return t.Add(jump)
}

// settledAge returns the age of something that is dated t, without recent jumps of the clock. Use it to decide on a
// deletion.
func (tx *txn) settledAge(t time.Time) time.Duration {
	return tx.now.Add(-tx.unsettled).Sub(tx.CorrectedTime(t))
}

// withExpiry returns the artifacts of an outcome with an expiry on the leader's clock.
func (tx *txn) withExpiry(a *Artifacts) *Artifacts {
	if a == nil || a.ExpireIn == 0 {
		return a
	}

	next := *a
	next.ExpireAt = tx.now.Add(a.ExpireIn)
	next.ExpireIn = 0
	return &next
}
