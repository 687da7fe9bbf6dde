package history

import (
	"context"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

// fsm.Apply sees only the state. Before the leader proposes a command that depends on an archived build, it therefore
// recalls that build into the state. The archiver moves it out again later.

const (
	// recentPushes is how many of a ref's latest builds can matter for ordering and planning the next push.
	recentPushes = 20
	// maxHeadCandidates limits the builds of a ref that lastSeenHead and closings decode.
	maxHeadCandidates = 200
	// recallTimeout limits the wait for a missing segment. A commit is then accepted without consulting it.
	recallTimeout = 3 * time.Second
)

// Recall prepares the proposal of commands. It returns the commands that must be proposed before them, which are
// usually none. Until the caller calls done, no build leaves the state.
func (a *Archiver) Recall(ctx context.Context, commands []fsm.Command) (recalls []fsm.Command, done func()) {
	readsBuilds := func(c fsm.Command) bool { return c.AddBuild != nil || c.FireSchedule != nil || namedBuild(&c) != 0 }
	if !slices.ContainsFunc(commands, readsBuilds) {
		return nil, func() {}
	}
	a.proposing.RLock()
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	v := a.cfg.Store.View(ctx, a.cfg.State())
	if recalls = v.recalls(commands); v.err != nil {
		a.cfg.Log.Warn("cannot read the build history; proposing without it", "error", v.err)
	}
	return recalls, a.proposing.RUnlock
}

// namedBuild returns the finished build that a command reads or changes, or 0.
func namedBuild(c *fsm.Command) fsm.BuildID {
	switch {
	case c.AddBuild != nil:
		return c.AddBuild.RetryOf
	case c.SealLog != nil:
		return c.SealLog.Ref.Job.Build
	}
	return 0
}

func (v *View) recalls(commands []fsm.Command) (recalls []fsm.Command) {
	if len(v.segments) == 0 {
		return nil
	}
	seen := make(map[fsm.BuildID]bool)
	recall := func(e Entry, ok bool) {
		if !ok || !e.Archived() || seen[e.ID] {
			return
		}
		seen[e.ID] = true
		if r, ok := v.Record(e); ok {
			recalls = append(recalls, fsm.Command{ChangeHistory: &fsm.ChangeHistory{Recall: &fsm.RecallBuild{
				Segment: e.segment.Digest, Position: e.position, Renames: len(v.state.Manifest().Renames), Record: r.Pack(),
			}}})
		}
	}
	for i := range commands {
		recall(v.Lookup(namedBuild(&commands[i])))
		if c, ok := v.scheduledCommit(commands[i].FireSchedule); ok {
			for _, e := range v.earlierBuilds(&c, false) {
				recall(e, true)
			}
		}
		if add := commands[i].AddBuild; add != nil {
			add = v.state.Resolved(add)
			for _, e := range v.earlierBuilds(&add.Commit, add.RetryOf != 0) {
				recall(e, true)
			}
			recall(v.ByKey(add.Key))
			if add.RetryOf != 0 {
				recall(v.lastSeenHead(&add.Commit))
				for _, e := range v.closings(&add.Commit) {
					recall(e, true)
				}
			}
		}
	}
	return recalls
}

// scheduledCommit returns the commit that a schedule, which may be nil, is expected to build.
func (v *View) scheduledCommit(fire *fsm.FireSchedule) (c fsm.Commit, ok bool) {
	if fire == nil {
		return c, false
	}

	for s := range v.state.Schedules() {
		if s.Repo == fire.Repo && s.Branch == fire.Branch {
			c = s.Commit
			c.Event = fsm.EventSchedule
			return c, true
		}
	}
	return c, false
}

// earlierBuilds returns the archived builds that a new build of c depends on: the latest pushes, and the builds of the
// same commit with which it shares a status or a badge. A commit has no index, so the usual cases skip that search.
func (v *View) earlierBuilds(c *fsm.Commit, isRetry bool) []Entry {
	found := v.latestPushes(c)
	isNewPush := c.Event == fsm.EventPush && !isRetry
	_, hasForge := v.state.ForgeOf(*c)

	sharesStatus := hasForge && c.Event != fsm.EventSchedule && !(isNewPush && c.Ref == v.state.DefaultRef(c.Repo))
	sharesBadge := len(found) > 0 && !isNewPush
	if c.SHA == "" || !sharesStatus && !sharesBadge {
		return found
	}

	limit := len(found) + recentPushes
	v.newMerger(Query{Repo: c.Repo, SHA: c.SHA}).yieldAbove(0, func(e Entry) bool {
		event := e.segment.index.Events[e.segment.index.rows[e.position].Event]
		movesRef := event == fsm.EventPush || event == fsm.EventTag || event == fsm.EventPullRequest
		if movesRef || event == c.Event && e.Ref != c.Ref {
			found = append(found, e)
		}
		return len(found) < limit
	})
	return found
}

// latestPushes returns the archived pushes that a new build of c's ref is compared with: those back to the latest one
// that was the head of the ref and passed or failed.
func (v *View) latestPushes(c *fsm.Commit) (pushes []Entry) {
	if c.CloneURL == "" || c.Ref == "" {
		return nil
	}
	q := Query{Repo: c.Repo, Ref: c.Ref, Class: ClassPush}
	if latest, ok := v.state.LatestPush(c); ok {
		q.After = latest.ID
	}
	v.newMerger(q).yieldAbove(q.After, func(e Entry) bool {
		pushes = append(pushes, e)
		tested := e.class&ClassCurrent != 0 && (e.Status == fsm.Passed || e.Status == fsm.Failed)
		return !tested && len(pushes) < recentPushes
	})
	return pushes
}

// lastSeenHead returns the newest build that made or found its commit the head of c's ref. A retry is compared with it.
// It can be a manual or scheduled build, which latestPushes omits.
func (v *View) lastSeenHead(c *fsm.Commit) (Entry, bool) {
	if c.Bundle != "" || c.Ref == "" {
		return Entry{}, false
	}
	candidates := 0
	for e := range v.Find(Query{Repo: c.Repo, Ref: c.Ref, Class: ClassCurrent}) {
		if e.Has(ClassBadge) && !e.Has(ClassHead) { // from `narwhal push`
			continue
		}
		if b, ok := v.Build(e); ok && b.RetryOf == 0 && b.Commit.Bundle == "" && b.Commit.CloneURL == c.CloneURL {
			return e, true
		}
		candidates++
		if candidates == maxHeadCandidates {
			break
		}
	}
	return Entry{}, false
}

// closings returns the builds that have closed the pull request of c since its last reopening, and that reopening. A
// retry must not undo their clean-up.
func (v *View) closings(c *fsm.Commit) (found []Entry) {
	q := Query{Repo: c.Repo, Ref: c.Ref, Event: fsm.EventPullRequest}
	if a := c.Activity; a != nil && a.Run != nil && a.Run.PullRequest != 0 {
		q.Ref = a.Run.Ref
	} else if c.Event != fsm.EventPullRequest {
		return nil
	}

	candidates := 0
	for e := range v.Find(q) {
		b, ok := v.Build(e)
		isOriginal := ok && b.RetryOf == 0
		if isOriginal && (b.Commit.Reopened || b.Commit.Action == activity.Closed) {
			found = append(found, e)
		}

		candidates++
		if isOriginal && b.Commit.Reopened || candidates == maxHeadCandidates {
			break
		}
	}
	return found
}
