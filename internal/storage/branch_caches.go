package storage

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	// unlistedCacheAge is how long an unused cache is kept if its branch has no head, and no push shows that it ever had
	// one. The branch may be newer than the last listing of the remote.
	unlistedCacheAge = 7 * 24 * time.Hour
	// maxDroppedCaches limits the commands of one proposal.
	maxDroppedCaches = 100
)

// DropBranchCaches periodically removes the caches of deleted branches from the state, until ctx is done. The sweeps
// then delete their files. It runs only on the leader.
func (s *Storage) DropBranchCaches(ctx context.Context) error {
	for backoff.Sleep(ctx, s.sweepInterval()) {
		state := s.deps.State()
		if !mayDelete(state, time.Now()) {
			continue
		}

		drops := cachesOfDeletedBranches(state, s.History.View(ctx, state), s.deps.Clock.Settled())
		for batch := range slices.Chunk(drops, maxDroppedCaches) {
			if err := s.deps.Propose(ctx, batch); err != nil {
				s.log.Warn("cannot delete the caches of deleted branches; will retry", "error", err)
				break
			}
		}
	}
	return nil
}

// cachesOfDeletedBranches returns the commands that drop those caches. They are not dropped when the branch is deleted,
// because its unfinished builds still restore and save them.
func cachesOfDeletedBranches(state *fsm.State, view *history.View, now time.Time) (drops []fsm.Command) {
	var repo string
	var live map[string]bool
	for e := range state.Caches() {
		if e.Repo != repo {
			repo = e.Repo
			live = liveRefs(state, repo)
		}

		ref, ok := branchOfScope(e.Scope)
		if !ok || live == nil || live[ref] {
			continue
		}

		remote, _ := state.Remote(repo)
		_, hadHead := view.Newest(history.Query{
			Repo: repo, Ref: ref, Event: fsm.EventPush, Class: history.ClassPush | history.ClassCurrent,
		})
		if hadHead || remote.Looked && now.Sub(e.UsedAt) > unlistedCacheAge {
			drop := &fsm.DropCache{Repo: repo, Scope: e.Scope, Key: e.Key, Digest: e.Blob.Digest}
			drops = append(drops, fsm.Command{DropCache: drop})
		}
	}
	return drops
}

// liveRefs returns the refs of a repository that exist or have an unfinished build. It returns nil if the state does not
// track all of them.
func liveRefs(state *fsm.State, repo string) map[string]bool {
	live := map[string]bool{state.DefaultRef(repo): true}
	for h := range state.Heads(repo) {
		live[h.Ref] = true
	}
	if _, ok := state.Remote(repo); !ok || len(live) >= fsm.MaxRepoHeads {
		return nil
	}

	for b := range state.Builds(0) {
		if b.Commit.Repo == repo && !b.Status.Terminal() {
			live[b.Commit.Ref] = true
		}
	}
	return live
}

// branchOfScope returns the ref of the remote's branch whose builds write a cache scope; see fsm.State.BuildCacheScopes.
// The scopes of pull requests and of `narwhal push` have none, because they name a branch in another copy.
func branchOfScope(scope string) (ref string, ok bool) {
	prefix, branch, isBranch := strings.Cut(scope, "refs/heads/")
	if login, isBot := strings.CutPrefix(prefix, "pull/bot/"); isBot {
		_, prefix, _ = strings.Cut(login, "/")
	}

	isOwn := prefix == "" || strings.HasPrefix(prefix, "bundle/manual/") || strings.HasPrefix(prefix, "bundle/approved/")
	return "refs/heads/" + branch, isBranch && isOwn
}
