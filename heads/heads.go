// Package heads catches up on pushes whose webhooks were missed. It runs on the leader, compares each known remote's
// branches and tags with the recorded ones, and builds the differences.
//
// Poller does so at an interval, for repositories with the setting "poll". Watcher checks each other remote once when
// a node becomes leader, and once when a node that may receive webhooks comes back. It also checks a remote after its
// first webhook, so that existing refs are recorded and not mistaken for new ones later.
//
// Invariant: a catch-up build has the same key as the webhook's build, so a commit is built once, however it is
// reported.
//
// Start reading at Decide (compare_refs.go), then Watcher.Run.
package heads

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/backoff"
)

// Config holds the dependencies and settings of a Watcher.
type Config struct {
	// Watch returns the current state and a channel that is closed when it changes.
	Watch func() (*fsm.State, <-chan struct{})
	// Look lists a remote's branches and tags.
	Look func(ctx context.Context, cloneURL string) ([]Head, error)
	// DefaultBranch returns the branch that a remote's HEAD points to, or "" if there is none. Optional.
	DefaultBranch func(ctx context.Context, cloneURL string) (string, error)
	// Propose writes commands to the replicated log. Rejections are reported in the results.
	Propose func(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error)
	// Check validates an external commit.
	Check func(fsm.Commit) error
	// Back is signaled when a webhook receiver, a node or the broker, is available again. Optional.
	Back <-chan struct{}
	// Age is the maximum time since a repository's last webhook. After that, its webhook is assumed to be deleted
	// and the repository is skipped. Default: 30 days.
	Age time.Duration
	// Pause is the delay after becoming leader or after a signal on Back. It lets stored webhooks arrive first,
	// because they have more details. Default: 5s.
	Pause time.Duration
	// Retry is the first retry delay for an unreachable remote. It doubles five times. Default: 10s.
	Retry time.Duration
	Log   *slog.Logger
}

const (
	maxConcurrentChecks = 4 // remotes checked at the same time
	// With maxTries and maxDoublings, an unreachable remote is retried for about a day, eventually every five
	// minutes. After a power failure, it may come back long after the cluster.
	maxTries     = 275
	maxDoublings = 5
	// minPollInterval is the minimum time between two reads of the state.
	minPollInterval = time.Second
	// maxCommandBytes keeps each command well below the size limit of a log entry.
	maxCommandBytes = 64 << 10
)

// Watcher finds and builds missed pushes. It runs on the leader.
type Watcher struct {
	cfg Config

	mu      sync.Mutex
	missed  map[string]bool       // repositories whose webhooks may have been lost
	retries map[string]retryState // by remoteKey
}

type retryState struct {
	tries int
	due   time.Time
}

// New returns a Watcher. It does not inherit retry state from earlier leaders.
func New(cfg Config) *Watcher {
	cfg.Pause, cfg.Retry, cfg.Age = cmp.Or(cfg.Pause, 5*time.Second), cmp.Or(cfg.Retry, 10*time.Second), cmp.Or(cfg.Age,
		30*24*time.Hour)
	return &Watcher{cfg: cfg, missed: make(map[string]bool), retries: make(map[string]retryState)}
}

// Run checks remotes until ctx is done. The caller cancels ctx when leadership ends.
func (w *Watcher) Run(ctx context.Context) error {
	if !backoff.Sleep(ctx, w.cfg.Pause) {
		return nil
	}
	select {
	case <-w.cfg.Back: // the first check covers earlier signals
	default:
	}
	marked := w.markMissed()
	for {
		s, changed := w.cfg.Watch()
		w.checkAll(ctx, s)
		if marked > 0 && ctx.Err() == nil {
			w.cfg.Log.Info("checked remotes for missed pushes", "remotes", marked, "not_answered", len(w.missed))
			marked = 0
		}
		timer := time.NewTimer(w.nextRetry(time.Now()))
		select {
		case <-changed:
		case <-timer.C:
		case <-w.cfg.Back:
			if backoff.Sleep(ctx, w.cfg.Pause) {
				marked = w.markMissed()
			}
		case <-ctx.Done():
		}
		timer.Stop()
		if !backoff.Sleep(ctx, minPollInterval) {
			return nil
		}
	}
}

// markMissed schedules a check of every remote with a recent push, and returns the number of scheduled remotes.
func (w *Watcher) markMissed() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	s, _ := w.cfg.Watch()
	for r := range s.Remotes() {
		if time.Since(r.PushedAt) < w.cfg.Age {
			w.missed[r.Repo] = true
			delete(w.retries, remoteKey(r))
		}
	}
	return len(w.missed)
}

// checkAll checks the remotes that are due.
func (w *Watcher) checkAll(ctx context.Context, s *fsm.State) {
	var checks errgroup.Group
	checks.SetLimit(maxConcurrentChecks)
	for r := range s.Remotes() {
		missed, ok := w.isDue(r, time.Now())
		if _, polled := pollInterval(s, r.Repo); !ok || polled || !s.RepoEnabled(r.Repo) {
			continue
		}
		checks.Go(func() error {
			w.recordResult(r, missed, w.check(ctx, s, r, missed))
			return nil
		})
	}
	_ = checks.Wait() // each check logs its own error
}

// isDue reports whether a remote's webhooks may have been missed, and whether it should be checked now.
func (w *Watcher) isDue(r *fsm.Remote, now time.Time) (missed, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	missed = w.missed[r.Repo]
	retry := w.retries[remoteKey(r)]
	return missed, (missed || !r.Looked) && retry.tries < maxTries && !now.Before(retry.due)
}

func remoteKey(r *fsm.Remote) string { return r.Repo + "\x00" + r.CloneURL }

// nextRetry returns the time until the next retry.
func (w *Watcher) nextRetry(now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	next := time.Hour // nothing is due
	for _, retry := range w.retries {
		if retry.tries < maxTries {
			next = min(next, max(retry.due.Sub(now), 0))
		}
	}
	return next
}

// recordResult updates a remote's retry state after a check.
func (w *Watcher) recordResult(r *fsm.Remote, missed bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	key := remoteKey(r)
	if err == nil {
		w.retries[key] = retryState{tries: maxTries} // no further attempts
		if missed {
			delete(w.missed, r.Repo)
		}
		return
	}
	retry := w.retries[key]
	retry.due = time.Now().Add(w.cfg.Retry << min(retry.tries, maxDoublings))
	retry.tries++
	w.retries[key] = retry
	log := w.cfg.Log.With("repo", r.Repo, "error", err)
	switch {
	case errors.Is(err, context.Canceled): // leadership ended
	case retry.tries == maxTries:
		log.Warn("cannot list the remote's refs; giving up, so missed pushes are not built until the leader changes")
	default:
		log.Warn("cannot list the remote's refs; retrying", "retry_in", time.Until(retry.due).Round(time.Second))
	}
}

// check compares a remote with the state, and builds and records the differences.
func (w *Watcher) check(ctx context.Context, s *fsm.State, r *fsm.Remote, missed bool) error {
	heads, err := w.cfg.Look(ctx, r.CloneURL)
	if err != nil {
		return err
	}
	if repo, ok := s.Repo(r.Repo); ok && repo.DefaultBranch == "" && repo.CloneURL == r.CloneURL && len(heads) > 0 {
		if err := w.recordDefaultBranch(ctx, repo); err != nil {
			return err
		}
	}
	known := knownHeads(s, r.Repo)
	f := Decide(r, known, heads, missed)
	log := w.cfg.Log.With("repo", r.Repo)
	if f.Empty {
		log.Warn("the remote lists no branches or tags; keeping its schedules", "known", len(known))
		return nil
	}
	if f.Left > 0 {
		log.Warn("the remote has too many new branches and tags; the rest are built on their next push", "left", f.Left)
	}
	if !r.Looked {
		log.Info("recorded the remote's branches and tags", "heads", len(heads))
	}
	if err := w.build(ctx, f.Build, log); err != nil {
		return err
	}
	return w.recordRefs(ctx, r, f.Seen)
}

// knownHeads maps the recorded refs of a repository to their SHAs.
func knownHeads(s *fsm.State, repo string) map[string]string {
	known := make(map[string]string)
	for h := range s.Heads(repo) {
		known[h.Ref] = h.SHA
	}
	return known
}

// recordDefaultBranch reads a repository's default branch from its remote, and stores it if it has changed.
func (w *Watcher) recordDefaultBranch(ctx context.Context, r *fsm.Repo) error {
	if w.cfg.DefaultBranch == nil {
		return nil
	}
	branch, err := w.cfg.DefaultBranch(ctx, r.CloneURL)
	if err != nil || branch == "" || branch == r.DefaultBranch {
		return err
	}
	observed := fsm.ObserveRepo{Name: r.Name, CloneURL: r.CloneURL, DefaultBranch: branch, PollError: r.PollError}
	if err := w.propose(ctx, fsm.Command{ObserveRepo: &observed}); err != nil {
		return fmt.Errorf("record the default branch: %w", err)
	}
	return nil
}

// propose proposes one command. It also returns an error if the command is rejected.
func (w *Watcher) propose(ctx context.Context, c fsm.Command) error {
	results, err := w.cfg.Propose(ctx, []fsm.Command{c})
	if err != nil {
		return err
	}
	return results[0].Err
}

// build adds a build for each missed push.
func (w *Watcher) build(ctx context.Context, missed []fsm.Commit, log *slog.Logger) error {
	var commands []fsm.Command
	for _, c := range missed {
		if err := w.cfg.Check(c); err != nil {
			log.Warn("skipping an invalid missed push", "ref", c.Ref, "sha", c.SHA, "error", err)
			continue
		}
		commands = append(commands, fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c, Missed: true}})
	}
	if len(commands) == 0 {
		return nil
	}
	results, err := w.cfg.Propose(ctx, commands)
	if err != nil {
		return fmt.Errorf("add builds for missed pushes: %w", err)
	}
	for i, result := range results {
		c := &commands[i].AddBuild.Commit
		if result.Err != nil {
			return fmt.Errorf("add %s at %s: %w", c.Ref, c.SHA, result.Err)
		}
		log.Info("found a missed push", "ref", c.Ref, "sha", c.SHA, "build", result.Build, "known", result.Known)
	}
	return nil
}

// recordRefs proposes the ref updates in batches that fit in a log entry. The last batch marks the remote as
// checked.
func (w *Watcher) recordRefs(ctx context.Context, r *fsm.Remote, updates []fsm.RefUpdate) error {
	if len(updates) == 0 && r.Looked {
		return nil
	}
	var commands []fsm.Command
	for done := false; !done; {
		n, size := 0, 0
		for n < len(updates) && size < maxCommandBytes {
			size += len(updates[n].Ref) + len(updates[n].Was) + len(updates[n].SHA) + 32
			n++
		}
		done = n == len(updates)
		commands = append(commands, fsm.Command{SeeHeads: &fsm.UpdateRefs{Repo: r.Repo, CloneURL: r.CloneURL,
			Heads: updates[:n], Done: done}})
		updates = updates[n:]
	}
	// Propose in sequence, so that the remote is marked as checked only after all its refs are recorded.
	for _, c := range commands {
		if err := w.propose(ctx, c); err != nil {
			return fmt.Errorf("record the remote's refs: %w", err)
		}
	}
	return nil
}
