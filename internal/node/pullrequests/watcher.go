// Package pullrequests builds the open pull requests whose webhooks were missed. It runs on the leader, for the
// repositories whose webhook narwhal has registered at a connected forge.
//
// Invariants:
//
//   - The parser of webhooks makes each commit, so it has the key, the trust level and the settings of its webhook.
//   - The first listing of a repository builds nothing. Later, only a new head or base branch counts as a change. No
//     clock is involved, so a comment on an old pull request starts no build.
//   - A pull request that needs a build is not recorded until it has one.
//
// Start reading at Watcher.Check (check.go), then Watcher.Run.
package pullrequests

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

const (
	maxConcurrentChecks = 16
	// The time between two regular checks is checkInterval, or intervalPerRepo for each repository if that is longer.
	// All checks together then use a small part of a forge's hourly quota.
	checkInterval   = 5 * time.Minute
	intervalPerRepo = 10 * time.Second
	// lowQuotaInterval applies while less than half of the quota is left.
	lowQuotaInterval = 30 * time.Minute
	// scanInterval is the minimum time between two passes over the repositories.
	scanInterval = 250 * time.Millisecond

	maxErrorLen = 1000 // bytes
)

// Watcher finds and builds the missed pull requests. Set all its fields before Run.
type Watcher struct {
	Watch   func() (*fsm.State, <-chan struct{})
	Propose func(context.Context, fsm.Command) (fsm.Result, error)
	Client  func(*fsm.ForgeCredentials) (forge.Client, error)
	// Parse is agent.Hooks.ParseCommit.
	Parse func(ctx context.Context, repo string, kind fsm.TargetKind, eventType string, body []byte) (fsm.Commit, error)
	// LastBuilt returns the newest commit that the forge has reported for a ref, also from an archived build.
	LastBuilt func(repo, ref string) (fsm.Commit, bool)
	// CheckIdentity returns an error if another repository may have taken over the path of repo.
	CheckIdentity func(ctx context.Context, repo string) error
	// Back is signaled when a receiver of webhooks is available again.
	Back <-chan struct{}
	// Pause is the wait for the webhook of a change that a check has found. The webhook also names the pusher.
	Pause time.Duration
	Log   *slog.Logger
}

// schedule is the state of one repository's checks. The zero value is due.
type schedule struct {
	running   bool
	missed    bool // Back was signaled after the last check had started
	due       time.Time
	notBefore time.Time // the end of the wait that the forge has asked for
	retry     forge.Retry
	failing   bool
}

func (sc *schedule) next() time.Time {
	if sc.missed {
		return sc.notBefore
	}
	return sc.due
}

// result is the outcome of one check.
type result struct {
	repo     *fsm.Repo
	more     bool // pull requests are left for the next check
	lowQuota bool
	err      error
}

// Run checks repositories until ctx is done. The caller cancels ctx when leadership ends.
func (w *Watcher) Run(ctx context.Context) error {
	var checks sync.WaitGroup
	defer checks.Wait()

	schedules := make(map[fsm.RepoID]*schedule)
	results := make(chan result, maxConcurrentChecks)
	for running := 0; ctx.Err() == nil; {
		s, changed := w.Watch()
		due, next := dueRepos(s, schedules)
		for _, r := range due[:min(len(due), maxConcurrentChecks-running)] {
			schedules[r.ID].running = true
			schedules[r.ID].missed = false
			running++
			checks.Go(func() { results <- w.checkWithQuota(ctx, s, r) })
		}

		select {
		case res := <-results:
			running--
			if ctx.Err() == nil {
				w.reschedule(schedules[res.repo.ID], res, len(schedules))
			}
		case <-w.Back:
			for _, sc := range schedules {
				sc.missed = true
			}
		case <-changed:
			backoff.Sleep(ctx, scanInterval)
		case <-time.After(next):
		case <-ctx.Done():
		}
	}
	return nil
}

// dueRepos returns the repositories to check now, the longest overdue first, and the time until another one is due. It
// adds and deletes schedules, so that each watched repository has one.
func dueRepos(s *fsm.State, schedules map[fsm.RepoID]*schedule) (due []*fsm.Repo, next time.Duration) {
	next = time.Hour
	watched := make(map[fsm.RepoID]bool)
	for r := range s.Repos() {
		if !watches(s, r) {
			continue
		}

		watched[r.ID] = true
		if schedules[r.ID] == nil {
			schedules[r.ID] = &schedule{}
		}

		switch wait := time.Until(schedules[r.ID].next()); {
		case schedules[r.ID].running:
		case wait > 0:
			next = min(next, wait)
		default:
			due = append(due, r)
		}
	}

	maps.DeleteFunc(schedules, func(id fsm.RepoID, sc *schedule) bool { return !watched[id] && !sc.running })
	slices.SortStableFunc(due, func(a, b *fsm.Repo) int { return schedules[a.ID].next().Compare(schedules[b.ID].next()) })
	return due, next
}

// watches excludes other webhooks than narwhal's, because they may omit pull requests on purpose.
func watches(s *fsm.State, r *fsm.Repo) bool {
	if s.Version() < stateversion.SafeDefaults || r.Link == nil || r.Link.WebhookURL == "" {
		return false
	}

	_, _, connected := s.ConnectedForge(r.CloneURL)
	return connected && s.RepoEnabled(r.Name)
}

func (w *Watcher) checkWithQuota(ctx context.Context, s *fsm.State, r *fsm.Repo) result {
	var low atomic.Bool
	more, err := w.Check(forge.WithLowQuota(ctx, func() { low.Store(true) }), s, r)
	w.report(ctx, r.Name, err)
	return result{repo: r, more: more, lowQuota: low.Load(), err: err}
}

// report stores the error of a check, which may be nil, so that the repository's users see it.
func (w *Watcher) report(ctx context.Context, repo string, checkErr error) {
	s, _ := w.Watch()
	r, ok := s.Repo(repo)
	if !ok || ctx.Err() != nil {
		return
	}

	old := cmp.Or(r.PullRequests, new(fsm.PullRequestHeads))
	next := *old
	next.Error = ""
	next.FailedAt = time.Time{}
	if checkErr != nil {
		next.Error = display.Line(checkErr.Error(), maxErrorLen)
		next.FailedAt = cmp.Or(old.FailedAt, time.Now())
	}
	if next.Error == old.Error {
		return
	}

	observed := fsm.ObserveRepo{Name: r.Name, CloneURL: r.CloneURL, PullRequests: &next}
	if _, err := w.Propose(ctx, fsm.Command{ObserveRepo: &observed}); err != nil {
		w.Log.Warn("cannot record the result of checking for missed pull requests", "repo", repo, "error", err)
	}
}

// reschedule sets the time of a repository's next check. watched is the number of repositories.
func (w *Watcher) reschedule(sc *schedule, res result, watched int) {
	delay := max(checkInterval, time.Duration(watched)*intervalPerRepo)
	switch {
	case res.more:
		delay = w.Pause
	case res.lowQuota:
		delay = max(delay, lowQuotaInterval)
	}

	if res.err == nil {
		sc.retry = forge.Retry{}
	} else {
		delay = sc.retry.Delay(res.err, delay)
	}
	if res.err != nil && !sc.failing {
		w.Log.Warn("cannot check for missed pull requests; retrying",
			"repo", res.repo.Name, "error", res.err, "retry_in", delay)
	}

	sc.running = false
	sc.failing = res.err != nil
	sc.due = time.Now().Add(delay)
	sc.notBefore = time.Now().Add(forge.RetryAfter(res.err))
}
