package fsm

import (
	"cmp"
	"strings"

	"github.com/codepr/narwhal/fsm/internal/radix"
)

// RefState says how a build's commit relates to the ref that it names.
type RefState string

// The ref states. Only a RefCurrent build sets the ref's badge and schedules, and cancels other RefCurrent builds.
const (
	// RefCurrent means that the commit was the newest known head of the ref when it was accepted.
	RefCurrent RefState = ""
	// RefUnchecked means that the plan job must query the remote. A build keeps this state if its plan job ends
	// without a result for the check.
	RefUnchecked RefState = "unchecked"
	// RefBehind means that the commit is on the ref but is not its head.
	RefBehind RefState = "behind"
	// RefOff means that the commit could not be found on the ref. The build is not trusted as a build of that ref;
	// for example, it cannot write to the ref's cache scope.
	RefOff RefState = "off_ref"
	// RefSuperseded means that the push arrived after a newer one. No job runs.
	RefSuperseded RefState = "superseded"
)

// RefCheck is the remote's response about a build's ref.
type RefCheck struct {
	// Head is the commit that the ref points to. It is empty if the remote has no such ref.
	Head string `json:"head,omitempty"`
	// Contains is true if the build's commit is Head or one of its ancestors. It is only
	// determined for an unverified commit.
	Contains bool `json:"contains,omitempty"`
}

// A new push is compared with the recentPushes newest builds of its ref. If none of them is RefCurrent, the search
// continues through at most maxPushes builds.
const (
	recentPushes = 20
	maxPushes    = 200
)

// isPush reports whether a build with this key and commit represents a change of a ref on a remote. Retries,
// scheduled builds and manual builds have other keys.
func isPush(key string, c *Commit) bool {
	movesRef := c.Event == EventPush || c.Event == EventTag || c.Event == EventPullRequest
	return movesRef && c.Activity == nil && c.CloneURL != "" && key == c.Key()
}

// host returns the git server of a commit. The same path can exist on two servers.
func (c *Commit) host() string {
	host, _, _ := strings.Cut(c.Address(), "/")
	return host
}

// previous returns the SHA that the ref pointed to before the push, or "" if it is unknown.
func (c *Commit) previous() string {
	if c.Event == EventPullRequest {
		return c.Previous // Before is the base branch
	}
	return cmp.Or(c.Previous, c.Before) // older agents send only Before
}

// createsRef reports whether the push created its ref.
func (c *Commit) createsRef() bool { return c.Previous != "" && strings.Trim(c.Previous, "0") == "" }

// sameTarget reports whether two commits of one ref would be built in the same way.
func sameTarget(a, b *Commit) bool { return a.SHA == b.SHA && a.Base == b.Base }

func pushPrefix(c *Commit) []byte { return nameKey(c.Repo, c.host(), c.Ref, "") }

func pushKey(b *Build) []byte { return append(pushPrefix(&b.Commit), b.ID.key()...) }

// pushHistory holds the recent builds that pushes to one ref have created, newest first.
type pushHistory []*Build

// pushesOf returns the history of c's ref, without the builds newer than upTo.
func pushesOf(index *radix.Node[BuildID], build func([]byte) (*Build, bool), c *Commit, upTo BuildID) pushHistory {
	var history pushHistory
	it := index.ReverseIterator()
	it.SeekPrefix(pushPrefix(c))
	limit := maxPushes
	for _, id, ok := it.Previous(); ok && len(history) < limit; _, id, ok = it.Previous() {
		if id > upTo {
			continue
		}
		b, _ := build(id.key())
		if history = append(history, b); b.RefState == RefCurrent {
			limit = recentPushes
		}
	}
	return history
}

// head returns the build of the newest known or presumed head of the ref, or nil.
func (h pushHistory) head() *Build {
	for _, b := range h {
		if b.RefState == RefCurrent || b.RefState == RefUnchecked {
			return b
		}
	}
	return nil
}

// current returns the newest RefCurrent build, or nil.
func (h pushHistory) current() *Build {
	for _, b := range h {
		if b.RefState == RefCurrent {
			return b
		}
	}
	return nil
}

// newest is like head, but ignores requests that are not verified and pushes whose check has failed.
func (h pushHistory) newest() *Build {
	for _, b := range h {
		if b.RefState == RefCurrent || b.awaitsCheck() && !b.Commit.Unverified {
			return b
		}
	}
	return nil
}

// PreviousPush returns the newest RefCurrent build of b's ref that is older than b.
func (s *State) PreviousPush(b *Build) (*Build, bool) {
	previous := pushesOf(s.pushes.Root(), s.builds.Get, &b.Commit, b.ID-1).current()
	return previous, previous != nil
}
