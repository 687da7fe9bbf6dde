package history

import (
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
)

// retention applies a repository's policy to its builds, which it must be given newest first.
type retention struct {
	limit    int             // 0 for none
	maxAge   time.Duration   // 0 for none
	branches map[string]bool // the refs that exist on the remote; nil if that is unknown
	seen     map[string]Class
	finished int
}

// classAny marks a ref of which a finished build has been seen. It is never stored.
const classAny Class = 1 << 7

func newRetention(state *fsm.State, repo string) *retention {
	r := &retention{seen: make(map[string]Class)}
	values := settings.For(state, repo)
	r.limit, _ = values.Number(settings.KeepBuilds)
	r.maxAge, _ = values.Duration(settings.KeepBuildsFor)
	if _, ok := state.Remote(repo); ok {
		r.branches = make(map[string]bool)
		for h := range state.Heads(repo) {
			r.branches[h.Ref] = true
		}
		if len(r.branches) == 0 || len(r.branches) >= fsm.MaxRepoHeads { // not listed yet, or some are not recorded
			r.branches = nil
		}
	}
	return r
}

// expired reports whether the next finished build can be deleted.
func (r *retention) expired(e Entry, t Times, now time.Time) bool {
	r.finished++
	if strings.HasPrefix(e.Ref, "refs/heads/") && (r.branches == nil || r.branches[e.Ref]) {
		// A live branch keeps its newest build, and the build that its badge shows.
		class := classAny
		if e.class&classRan != 0 {
			class |= e.class & (ClassBadge | ClassHead)
		}
		if seen := r.seen[e.Ref]; class&^seen != 0 {
			r.seen[e.Ref] = seen | class
			return false
		}
	}
	return (r.limit > 0 && r.finished > r.limit || r.maxAge > 0 && now.Sub(t.EndedAt) > r.maxAge) && !t.KeepUntil.After(now)
}

const (
	// minAge protects a build that has just ended, so that its clients see the result and its logs are sealed.
	minAge = time.Minute
	// Limits of one command, which must fit in a Raft log entry.
	maxExpiredBuilds   = 5000
	maxExpiredSegments = 200
)

// Expired returns the command that deletes the builds that are past their retention, and the archived builds of removed
// repositories. It returns nil if there are none. If there are too many for one command, the next call returns more.
func (v *View) Expired(now time.Time) *fsm.ExpireBuilds {
	var c fsm.ExpireBuilds
	policies := make(map[string]*retention)
	segments := make(map[*segment]int) // index of c.Archived
	for e := range v.Find(Query{withRemoved: true}) {
		if !e.Status.Terminal() {
			continue
		}
		if e.Repo != "" {
			if policies[e.Repo] == nil {
				policies[e.Repo] = newRetention(v.state, e.Repo)
			}

			t := v.Times(e)
			t.EndedAt = v.state.CorrectedTime(t.EndedAt)
			if !policies[e.Repo].expired(e, t, now) || now.Sub(t.EndedAt) < minAge {
				continue
			}
		}
		if len(c.Builds) == maxExpiredBuilds || len(c.Archived) == maxExpiredSegments {
			break
		}
		if !e.Archived() {
			c.Builds = append(c.Builds, e.ID)
			continue
		}
		if _, ok := segments[e.segment]; !ok {
			segments[e.segment], c.Archived = len(c.Archived), append(c.Archived, fsm.SegmentBuilds{Digest: e.segment.Digest})
		}
		c.Archived[segments[e.segment]].Positions.Set(e.position)
	}
	if v.err != nil || len(c.Builds)+len(c.Archived) == 0 {
		return nil
	}
	return &c
}
