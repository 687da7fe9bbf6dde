package sched

// This file finds builds that start each other by pushing with the stored secret GITHUB_TOKEN. Its account may be a
// person's, so the pusher proves nothing. The evidence is the commits that a job reports as its own when it ends.

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// chainLink is a build whose jobs may have pushed the commit of a later one.
type chainLink struct {
	build     *fsm.Build
	chain     int // its commitChain
	protected bool
	created   []string // by its jobs that have ended
	isRunning bool     // one of its jobs has started, and has not reported its commits yet
}

// commitChain returns the number of pushes in a row, up to that of b, whose commits a job of the previous build has created.
// Only the first push of a commit to a branch counts, because a user may tag it or start a branch at it later.
func commitChain(s *fsm.State, b *fsm.Build) (chain int) {
	var links []chainLink
	pushed := make(map[string]bool)

	for _, next := range recentBuilds(s, b) {
		chain = 0
		if c := &next.Commit; next.IsPush() && c.Event == fsm.EventPush && !pushed[c.SHA] {
			pushed[c.SHA] = true
			chain = chainAfter(links, next, s.OnProtectedRef(*c))
		}

		trust := s.Trust(next)
		if trust == fsm.TrustFork {
			continue
		}

		link := chainLink{build: next, chain: chain, protected: trust == fsm.TrustProtected}
		for j := range s.Jobs(next.ID) {
			link.created = append(link.created, j.Commits...)
			link.isRunning = link.isRunning || j.Kind == fsm.KindRun && (j.Status == fsm.Assigned || j.Status == fsm.Running)
		}
		links = append(links, link)
	}
	return chain
}

// chainAfter returns the commitChain of a push. Only protected builds count for a protected ref; see shortestChain.
func chainAfter(links []chainLink, push *fsm.Build, protected bool) int {
	presumed := 0
	for _, link := range slices.Backward(links) {
		switch {
		case protected && !link.protected:
		case slices.Contains(link.created, push.Commit.SHA):
			return link.chain + 1
		case link.repeats(&push.Commit):
			presumed = cmp.Or(presumed, link.chain+1)
		}
	}
	return presumed
}

// repeats reports whether c looks like the push that a job has made for the link, whose own jobs may now have made it.
func (l chainLink) repeats(c *fsm.Commit) bool {
	own := &l.build.Commit
	isAlike := c.Pusher == own.Pusher && c.Author == own.Author && c.Ref == own.Ref
	return l.chain > 0 && l.isRunning && isAlike
}
