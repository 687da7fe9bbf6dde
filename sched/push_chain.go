package sched

// This file finds builds that start each other by pushing with an App's token. A webhook does not say which job has
// pushed, so the candidates are the jobs that may write and were running at that time, or else the last one to end.

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Limits on the earlier builds that are searched for a chain: those of all repositories, and those of the build's own.
const (
	maxChainSearch = 2000
	maxChainBuilds = 200
)

// pushedByJob reports whether a job's token has made the push or opened the pull request of b.
func pushedByJob(s *fsm.State, b *fsm.Build) bool {
	return b.IsPush() && !b.Missed && s.SentByApp(&b.Commit)
}

// pusher is an attempt whose token may push.
type pusher struct {
	start, end time.Time // end is zero while it runs
	chain      int       // the pushChain of its build
	protected  bool
}

// addSender tells the plan job of b whether a job has caused its event, and whether too many such events have led to it.
func addSender(run *jobspec.Run, s *fsm.State, b *fsm.Build) {
	if pushedByJob(s, b) {
		run.Loops = pushChain(s, b) > jobspec.MaxPushChain
		return
	}

	if tokens := tokensOf(s, b.Commit.Repo); tokens.mayHaveSent(b) {
		tokens.describeSender(run, b)
	}
}

// recentBuilds returns b and the builds of its repository that may have led to it, oldest first.
func recentBuilds(s *fsm.State, b *fsm.Build) (builds []*fsm.Build) {
	for other := range s.Builds(b.ID + 1) {
		if b.ID-other.ID > maxChainSearch || len(builds) == maxChainBuilds {
			break
		}
		if other.Commit.Repo == b.Commit.Repo {
			builds = append(builds, other)
		}
	}

	slices.Reverse(builds)
	return builds
}

// pushChain returns the number of pushes by jobs that have led to b, including its own.
func pushChain(s *fsm.State, b *fsm.Build) int {
	chains := make(map[fsm.BuildID]int)
	var pushers []pusher
	for _, next := range recentBuilds(s, b) {
		switch {
		case next.RetryOf != 0: // a user has started it
		case pushedByJob(s, next):
			chains[next.ID] = 1 + shortestChain(pushers, next.CreatedAt, s.OnProtectedRef(next.Commit))
		default:
			chains[next.ID] = chains[causeOf(next)]
		}
		pushers = append(pushers, pushersOf(s, next, chains[next.ID])...)
	}
	return chains[b.ID]
}

func pushersOf(s *fsm.State, b *fsm.Build, chain int) (all []pusher) {
	trust := s.Trust(b)
	if trust == fsm.TrustFork {
		return nil
	}

	for j := range s.Jobs(b.ID) {
		if j.Kind != fsm.KindRun || j.Spec == nil || j.Spec.Credentials.ForgePermissions().Of("contents") < credential.Write {
			continue
		}
		for i := range j.Attempts {
			a := &j.Attempts[i]
			all = append(all, pusher{start: a.AssignedAt, end: a.EndedAt, chain: chain, protected: trust == fsm.TrustProtected})
		}
	}
	return all
}

// shortestChain returns the shortest chain among the candidates for a push, or 0 if there are none. Only protected
// builds count for a protected ref, so that a loop on another branch cannot stop its builds.
func shortestChain(pushers []pusher, at time.Time, protected bool) (chain int) {
	var latest time.Time
	for _, p := range pushers {
		if p.start.After(at) || protected && !p.protected {
			continue
		}

		end := p.end
		if end.IsZero() || end.After(at) {
			end = at
		}
		if end.After(latest) || end.Equal(latest) && p.chain < chain {
			latest = end
			chain = p.chain
		}
	}
	return chain
}
