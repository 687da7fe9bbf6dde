package sim

import (
	"bytes"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// voter is a member's copy of the replicated state.
type voter struct {
	m       *member
	state   *fsm.State
	applied int // number of entries applied to state

	snapshot    []byte // on disk
	snapshotLen int    // number of entries in the snapshot

	lag       time.Duration // minimum replication lag
	following bool
}

// restart restores the snapshot from disk and replays part of the Raft log. The rest comes from the leader.
func (v *voter) restart() {
	w := v.m.w
	v.state, v.applied, v.following = fsm.New(), 0, false
	if v.snapshot != nil {
		v.restore(v.snapshot, v.snapshotLen)
	}
	if n := len(w.raft.log) - v.applied; n > 0 {
		v.advance(v.applied + w.rng.IntN(n+1))
	}
	v.followSoon()
}

func (v *voter) restore(data []byte, upTo int) {
	s, err := fsm.Restore(bytes.NewReader(data))
	if err != nil {
		v.m.w.fail("%s: restore: %v", v.m.id, err)
		return
	}
	v.state, v.applied = s, upTo
	if v.m.w.opt.Bugs.SnapshotAheadOfLog && v.applied < len(v.m.w.raft.log) {
		v.applied++
	}
	v.m.w.check.compare(v.m, v.state, true)
}

// followSoon applies the committed entries after a short delay, as a follower does.
func (v *voter) followSoon() {
	if v.following || !v.m.up || v.applied >= len(v.m.w.raft.log) {
		return
	}
	v.following = true
	w := v.m.w
	v.m.after(v.lag+w.between(time.Millisecond, 60*time.Millisecond), func() {
		v.following = false
		l := w.raft.leader
		if l == nil || !w.connected(l, v.m) {
			v.followRetry()
			return
		}
		if l.voter.snapshot != nil && v.applied < l.voter.snapshotLen && w.chance(0.5) {
			w.logf("%s is sent a snapshot of %d entries", v.m.id, l.voter.snapshotLen)
			v.snapshot, v.snapshotLen = l.voter.snapshot, l.voter.snapshotLen
			v.restore(v.snapshot, v.snapshotLen)
		}
		v.advance(len(w.raft.log))
	})
}

func (v *voter) followRetry() {
	v.following = true
	v.m.after(300*time.Millisecond, func() {
		v.following = false
		v.followSoon()
	})
}

// advance applies the Raft log up to and including entry to, and returns the last entry's results.
func (v *voter) advance(to int) []fsm.Result {
	w := v.m.w
	var results []fsm.Result
	for v.applied < to && w.failure == nil {
		data := w.raft.log[v.applied]
		v.applied++
		results = nil
		if data == nil {
			continue
		}
		results = v.apply(uint64(v.applied), data)
		if w.chance(0.03) {
			v.takeSnapshot()
		}
	}
	if v.m.leaderTerm != nil {
		v.m.leaderTerm.changed()
	}
	return results
}

func (v *voter) apply(index uint64, data []byte) []fsm.Result {
	w := v.m.w
	commands, err := fsm.DecodeEntry(data)
	if err != nil {
		w.fail("%s: entry %d: %v", v.m.id, index, err)
		return nil
	}
	commands = w.opt.Bugs.rewrite(v, index, commands)
	before := v.state
	next, results := fsm.Apply(before, index, 1, commands)
	v.state = next
	w.check.applied(v.m, index, before, next, commands, results)
	return results
}

func (v *voter) takeSnapshot() {
	var buf bytes.Buffer
	if _, err := v.state.WriteTo(&buf); err != nil {
		v.m.w.fail("%s: snapshot: %v", v.m.id, err)
		return
	}
	v.snapshot, v.snapshotLen = buf.Bytes(), v.applied
}
