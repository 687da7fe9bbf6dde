// Package heads catches up on pushes whose webhooks were missed. It runs on the leader, compares each known remote's
// branches and tags with the recorded ones, and builds the differences.
//
// Poller does so at an interval, for repositories with the setting "poll". Watcher checks each other remote when a node
// becomes leader, when a node that may receive webhooks comes back, and every few minutes, because GitHub and GitLab
// send no webhooks for a push of many refs. It also checks a remote after its webhook is registered or first delivers,
// so that existing refs are recorded and not mistaken for new ones later.
//
// Invariant: a catch-up build has the same key as the webhook's build, so a commit is built once, however it is
// reported. A ref that needs a build is not recorded until it has one.
//
// Start reading at comparison.decide (compare_refs.go), then Watcher.Run.
package heads

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/stateversion"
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
	// CheckIdentity returns an error if another repository may have taken over the clone URL of repo, which may
	// be a former name. Nothing from that URL is then built or recorded. Optional.
	CheckIdentity func(ctx context.Context, repo string) error
	// Back is signaled when a webhook receiver, a node or the broker, is available again. Optional.
	Back <-chan struct{}
	// Age is the maximum time since a repository's last webhook. After that, its webhook is assumed to be deleted
	// and the repository is skipped, unless narwhal has registered the webhook. Default: 30 days.
	Age time.Duration
	// Pause is the delay after becoming leader or after a signal on Back. It lets stored webhooks arrive first,
	// because they have more details. It is also the delay before a check that continues the previous one, or that
	// follows a webhook. Default: 5s.
	Pause time.Duration
	// Retry is the first retry delay for a remote. It doubles five times, except early in an outage. Default: 10s.
	Retry time.Duration
	Log   *slog.Logger
}

const (
	maxConcurrentChecks = 4 // remotes checked at the same time
	maxDoublings        = 5 // of Config.Retry
	// checkInterval is the time between two regular checks of a remote.
	checkInterval = 5 * time.Minute
	// minPollInterval is the minimum time between two reads of the state.
	minPollInterval = time.Second
	// maxReportedRefs is the largest number of refs in one push for which GitHub and GitLab send all webhooks.
	maxReportedRefs = 3
)

// Watcher finds and builds missed pushes. It runs on the leader.
type Watcher struct {
	cfg     Config
	remotes map[string]*remoteState // by remoteKey; used only by Run and by the checks that it waits for
}

// remoteState is the schedule of one remote.
type remoteState struct {
	due      time.Time // of the next regular check
	missed   bool      // that check builds the refs that have changed
	failures int
	retry    forge.Retry
	pushedAt time.Time // the last seen Remote.PushedAt
	bulkDue  time.Time // of the check that follows a webhook; zero if there is none
	unstored map[string]string
}

// New returns a Watcher. It does not inherit retry state from earlier leaders.
func New(cfg Config) *Watcher {
	cfg.Pause, cfg.Retry, cfg.Age = cmp.Or(cfg.Pause, 5*time.Second), cmp.Or(cfg.Retry, 10*time.Second), cmp.Or(cfg.Age,
		30*24*time.Hour)
	return &Watcher{cfg: cfg}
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
		w.track(s)
		failed := w.checkDue(ctx, s)
		if marked > 0 && ctx.Err() == nil {
			w.cfg.Log.Info("checked remotes for missed pushes", "remotes", marked, "not_answered", failed)
			marked = 0
		}
		timer := time.NewTimer(w.untilNextCheck())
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

// watches reports whether a remote is enabled, is not polled, and has a registered webhook or has had a recent one.
func (w *Watcher) watches(s *fsm.State, r *fsm.Remote) bool {
	if _, polled := pollInterval(s, r.Repo); polled || !s.RepoEnabled(r.Repo) {
		return false
	}
	repo, ok := s.Repo(r.Repo)
	// The migration to this version ensures that the old tags of a silent remote are not built.
	registered := ok && s.Version() >= stateversion.Outcomes && repo.Link != nil && repo.Link.WebhookURL != ""
	return registered || time.Since(r.PushedAt) < w.cfg.Age
}

// track updates w.remotes to the remotes that are watched.
func (w *Watcher) track(s *fsm.State) {
	tracked := make(map[string]*remoteState, len(w.remotes))
	for r := range s.Remotes() {
		if !w.watches(s, r) {
			continue
		}
		st, ok := w.remotes[remoteKey(r)]
		switch {
		case !ok && r.Looked:
			st = &remoteState{due: time.Now().Add(w.cfg.Pause), missed: true}
		case !ok:
			st = &remoteState{}
		case !st.pushedAt.Equal(r.PushedAt) && st.bulkDue.IsZero() && st.failures == 0:
			st.bulkDue = time.Now().Add(w.cfg.Pause)
		}
		st.pushedAt, tracked[remoteKey(r)] = r.PushedAt, st
	}
	w.remotes = tracked
}

func remoteKey(r *fsm.Remote) string { return r.Repo + "\x00" + r.CloneURL }

// markMissed makes all remotes due, and returns their number.
func (w *Watcher) markMissed() int {
	s, _ := w.cfg.Watch()
	w.track(s)
	for _, st := range w.remotes {
		st.due, st.missed, st.failures = time.Time{}, true, 0
	}
	return len(w.remotes)
}

// nextCheck returns the time of the remote's next check of any kind.
func (st *remoteState) nextCheck() time.Time {
	if !st.bulkDue.IsZero() && st.bulkDue.Before(st.due) {
		return st.bulkDue
	}
	return st.due
}

func (w *Watcher) untilNextCheck() time.Duration {
	next := time.Hour
	for _, st := range w.remotes {
		next = min(next, time.Until(st.nextCheck()))
	}
	return next
}

// checkDue checks the remotes that are due, and returns the number of remotes whose last check has failed.
func (w *Watcher) checkDue(ctx context.Context, s *fsm.State) (failed int) {
	var checks errgroup.Group
	checks.SetLimit(maxConcurrentChecks)
	for r := range s.Remotes() {
		if st, ok := w.remotes[remoteKey(r)]; ok && !time.Now().Before(st.nextCheck()) {
			checks.Go(func() error {
				w.checkAndReschedule(ctx, r, st)
				return nil
			})
		}
	}
	_ = checks.Wait() // each check logs its own error
	for _, st := range w.remotes {
		failed += min(st.failures, 1)
	}
	return failed
}

// checkAndReschedule checks a remote, shows the result in its repository, and sets the time of its next check.
func (w *Watcher) checkAndReschedule(ctx context.Context, r *fsm.Remote, st *remoteState) {
	log := w.cfg.Log.With("repo", r.Repo)
	result, err := w.check(ctx, r, st, log)
	st.bulkDue = time.Time{}
	if err == nil {
		st.retry = forge.Retry{}
	}

	switch {
	case ctx.Err() != nil, errors.Is(err, errWebhooksExpected):
		return
	case err != nil:
		delay := st.retry.Delay(err, w.cfg.Retry<<min(st.failures, maxDoublings))
		st.due = time.Now().Add(delay)
		st.failures++
		log.Warn("cannot check the remote for missed pushes; retrying", "error", err, "retry_in", delay)
	case result.more:
		st.due, st.missed, st.failures = time.Now().Add(w.cfg.Pause), true, 0
	default:
		st.due, st.missed, st.failures = time.Now().Add(checkInterval), true, 0
	}
	s, _ := w.cfg.Watch()
	if repo, ok := s.Repo(r.Repo); ok && repo.CloneURL == r.CloneURL {
		w.report(ctx, repo, cmp.Or(err, result.problem), log)
	}
}

// errWebhooksExpected is returned by a check that follows a webhook, if so few refs have changed that the forge reports
// each of them.
var errWebhooksExpected = errors.New("the changes are left to their webhooks")

// check compares a remote with the state, and builds and records the differences.
func (w *Watcher) check(ctx context.Context, r *fsm.Remote, st *remoteState, log *slog.Logger) (checkResult, error) {
	followsWebhook := r.Looked && time.Now().Before(st.due)
	s, _ := w.cfg.Watch() // before the listing, so that a ref that is created in between does not count as deleted
	heads, err := w.cfg.Look(ctx, r.CloneURL)
	if err != nil {
		return checkResult{}, err
	}
	if len(heads) == 0 && r.PushedAt.IsZero() && !r.Looked {
		return checkResult{}, nil // the first push to an empty repository may import a history with old tags
	}
	if repo, ok := s.Repo(r.Repo); ok && repo.DefaultBranch == "" && repo.CloneURL == r.CloneURL && len(heads) > 0 {
		if err := w.recordDefaultBranch(ctx, repo); err != nil {
			return checkResult{}, err
		}
	}
	c := comparison{remote: r, stored: knownHeads(s, r.Repo), unstored: st.unstored, missed: st.missed, check: w.cfg.Check}
	d := c.decide(heads)
	if followsWebhook && len(d.Build)+d.Left <= maxReportedRefs {
		return checkResult{}, errWebhooksExpected
	}
	if d.Empty {
		return checkResult{problem: w.explainNoRefs(ctx, r)}, nil
	}
	result, err := w.apply(ctx, &c, d, len(heads), log)
	st.unstored = c.unstored
	return result, err
}
