package heads

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/settings"
)

const (
	maxConcurrentPolls = 16
	// maxPollDelay limits the backoff after failed polls, unless the repository's interval is longer.
	maxPollDelay = 5 * time.Minute
	// defaultBranchAge is how long a poll relies on the known default branch. Reading it costs a second request.
	defaultBranchAge = 5 * time.Minute
	// pollerPause is the minimum time between two reads of the state.
	pollerPause = 200 * time.Millisecond
)

// Poller builds the new commits of repositories that have the setting "poll". It runs on the leader. The heads that it
// compares with are replicated, so the next leader continues where it stopped.
type Poller struct {
	watcher *Watcher

	mu    sync.Mutex
	polls map[fsm.RepoID]pollState
}

// pollState is the schedule of one repository. The zero value is due.
type pollState struct {
	running  bool
	due      time.Time
	failures int
	retry    forge.Retry
	config   string    // the pollConfig of the last poll
	reported bool      // the last poll had a problem, which is in the state
	askedAt  time.Time // when the remote last reported its default branch
	unstored map[string]string
}

// NewPoller returns a Poller. It uses Watch, Look, DefaultBranch, Propose, Check, CheckIdentity, Pause and Log of cfg.
func NewPoller(cfg Config) *Poller {
	return &Poller{watcher: New(cfg), polls: make(map[fsm.RepoID]pollState)}
}

// Run polls until ctx is done. A slow remote does not delay the others.
func (p *Poller) Run(ctx context.Context) error {
	var polls errgroup.Group
	polls.SetLimit(maxConcurrentPolls)
	finished := make(chan struct{}, 1)
	for ctx.Err() == nil {
		s, changed := p.watcher.cfg.Watch()
		timer := time.NewTimer(p.startDue(ctx, s, &polls, finished))
		select {
		case <-changed:
		case <-finished:
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
		backoff.Sleep(ctx, pollerPause)
	}
	return polls.Wait()
}

// pollInterval returns how often a repository is polled. ok is false if it is not polled.
func pollInterval(s *fsm.State, repo string) (interval time.Duration, ok bool) {
	if _, isSet := s.Setting(repo, settings.Poll); !isSet || !s.RepoEnabled(repo) {
		return 0, false
	}
	return settings.For(s, repo).Duration(settings.Poll)
}

// pollConfig returns a text that changes whenever the URL or a setting of a repository changes.
func pollConfig(s *fsm.State, r *fsm.Repo) string {
	parts := []string{r.Name, r.CloneURL}
	for setting := range s.SettingsOf(r.Name) {
		parts = append(parts, setting.Name, setting.At.String())
	}
	return strings.Join(parts, "\x00")
}

// startDue starts the polls that are due, the longest overdue first, and returns the time until the next one.
func (p *Poller) startDue(ctx context.Context, s *fsm.State, polls *errgroup.Group, finished chan<- struct{}) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	due, next := p.due(s, time.Now())
	for _, r := range due {
		st := p.polls[r.ID]
		st.running, st.config = true, pollConfig(s, r)
		started := polls.TryGo(func() error {
			after := p.pollOnce(ctx, s, r, st)
			p.mu.Lock()
			defer p.mu.Unlock()
			p.polls[r.ID] = after
			select {
			case finished <- struct{}{}:
			default:
			}
			return nil
		})
		if !started {
			return min(next, time.Second)
		}
		p.polls[r.ID] = st
	}
	return next
}

// due returns the repositories to poll now, and the time until another one is due. A change of a repository's
// settings ends its backoff, and so does a successful read of the remote by `narwhal repo set`.
func (p *Poller) due(s *fsm.State, now time.Time) (due []*fsm.Repo, next time.Duration) {
	next = time.Hour
	for r := range s.Repos() {
		st := p.polls[r.ID]
		switch _, polled := pollInterval(s, r.Name); {
		case st.running:
		case !polled || r.CloneURL == "":
			delete(p.polls, r.ID)
		case !now.Before(st.due) || st.config != pollConfig(s, r) || st.reported && r.PollError == "":
			due = append(due, r)
		default:
			next = min(next, st.due.Sub(now))
		}
	}
	slices.SortStableFunc(due, func(a, b *fsm.Repo) int { return p.polls[a.ID].due.Compare(p.polls[b.ID].due) })
	return due, next
}

// pollOnce polls a repository, records a changed result, and returns the repository's next schedule.
func (p *Poller) pollOnce(ctx context.Context, s *fsm.State, r *fsm.Repo, st pollState) pollState {
	log := p.watcher.cfg.Log.With("repo", r.Name)
	interval, _ := pollInterval(s, r.Name)
	ask := r.DefaultBranch == "" || time.Since(st.askedAt) > defaultBranchAge
	next := pollState{config: st.config, askedAt: st.askedAt}
	c := p.newComparison(s, r, st)
	result, err := p.poll(ctx, r, &c, ask, log)
	switch {
	case err != nil && !errors.Is(err, fsm.ErrQueueFull):
		next.failures = st.failures + 1
	case ask:
		next.askedAt = time.Now()
	}
	delay := pollDelay(interval, next.failures)
	if next.failures > 0 {
		next.retry = st.retry
		delay = next.retry.Delay(err, delay)
	}
	if result.more {
		delay = min(delay, p.watcher.cfg.Pause)
	}
	next.due, next.unstored = time.Now().Add(delay), c.unstored
	if ctx.Err() != nil {
		return next
	}
	if err != nil {
		log.Warn("cannot poll the remote; retrying", "error", err, "retry_in", delay)
	}
	next.reported = p.watcher.report(ctx, r, cmp.Or(err, result.problem), log)
	return next
}

// pollDelay returns the time until the next poll. It doubles with each failure.
func pollDelay(interval time.Duration, failures int) time.Duration {
	if interval >= maxPollDelay {
		return interval
	}
	return min(interval<<min(failures, 10), maxPollDelay)
}

// newComparison returns what the next poll of a repository is compared with.
func (p *Poller) newComparison(s *fsm.State, r *fsm.Repo, st pollState) comparison {
	remote := &fsm.Remote{Repo: r.Name, CloneURL: r.CloneURL, Forge: r.Forge}
	c := comparison{remote: remote, stored: knownHeads(s, r.Name), check: p.watcher.cfg.Check}
	if stored, ok := s.Remote(r.Name); ok && stored.CloneURL == r.CloneURL && stored.Looked {
		remote.Looked, c.missed, c.unstored = true, true, st.unstored
		remote.Restored = stored.Restored
	}
	return c
}

// poll builds and records the differences between a remote and c. If ask is true, it also reads the default branch.
func (p *Poller) poll(ctx context.Context, r *fsm.Repo, c *comparison, ask bool, log *slog.Logger) (checkResult, error) {
	w := p.watcher
	heads, err := w.cfg.Look(ctx, r.CloneURL)
	if err != nil {
		return checkResult{}, err
	}
	if ask && len(heads) > 0 { // before the builds are added, because their schedules and caches depend on it
		if err := w.recordDefaultBranch(ctx, r); err != nil {
			return checkResult{}, err
		}
	}
	if !c.remote.Looked {
		latest, _ := w.cfg.Watch()
		c.firstRef = defaultRef(heads, latest.DefaultBranch(r.Name))
	}
	d := c.decide(heads)
	if d.Empty {
		return checkResult{}, w.explainNoRefs(ctx, c.remote)
	}
	return w.apply(ctx, c, d, len(heads), log)
}

// defaultRef returns the ref of the default branch. If the remote has no such branch, it returns main, master, the first
// branch, or "".
func defaultRef(heads []Head, branch string) string {
	for _, name := range []string{cmp.Or(branch, "main"), "main", "master"} {
		if slices.ContainsFunc(heads, func(h Head) bool { return h.Ref == "refs/heads/"+name }) {
			return "refs/heads/" + name
		}
	}
	if i := slices.IndexFunc(heads, func(h Head) bool { return strings.HasPrefix(h.Ref, "refs/heads/") }); i >= 0 {
		return heads[i].Ref
	}
	return ""
}
