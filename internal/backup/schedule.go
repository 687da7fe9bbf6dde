package backup

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/backup/destination"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/secret"
	"github.com/codepr/narwhal/snapshot"
)

const (
	// The delay after a failure doubles from minRetry to maxRetry. It is never longer than the interval.
	minRetry = 15 * time.Second
	maxRetry = time.Hour
	// maxSleep limits how long a change of the wall clock goes unnoticed.
	maxSleep = time.Minute
	// maxErrorLen limits an error in the state, in bytes.
	maxErrorLen = 600
)

// SchedulerConfig connects a Scheduler to its node.
type SchedulerConfig struct {
	Node    string // the node's name, for errors
	Watch   func() (*fsm.State, <-chan struct{})
	Propose func(context.Context, fsm.Command) (fsm.Result, error)
	Secrets *secret.Box
	// Header is NewHeader for this node.
	Header func(index uint64) (snapshot.Header, error)
	// Stream writes the plain backup of a state.
	Stream func(ctx context.Context, w io.Writer, state *fsm.State, withFiles bool) error
	// Open opens the destination for one attempt.
	Open func(context.Context) (destination.Store, error)
	Log  *slog.Logger
}

// Scheduler saves the backups that the cluster's settings ask for. Its loop runs on the leader. The outcome is in the
// replicated state, so the next leader continues the schedule.
type Scheduler struct {
	cfg SchedulerConfig
	// Tests replace these, because each key derivation takes a second.
	encrypt func(w io.Writer, passphrase string, header snapshot.Header, stream io.Reader) error
	decrypt func(r io.Reader, passphrase string) (snapshot.Header, io.ReadCloser, error)
}

// NewScheduler returns a Scheduler. It starts nothing.
func NewScheduler(cfg SchedulerConfig) *Scheduler {
	return &Scheduler{cfg: cfg, encrypt: snapshot.Write, decrypt: snapshot.Open}
}

// policy holds the backup settings of a state. It is zero if no backups are scheduled, or if they are paused.
type policy struct {
	every      time.Duration
	keep       int
	withFiles  bool
	acceptLost int
	// keysChangedAt is the state's time at the last change of the passphrase or of the cluster's keys.
	keysChangedAt time.Time
	// setAt is the state's time when a backup setting was last set.
	setAt time.Time
}

func policyOf(state *fsm.State) (p policy) {
	if _, ok := state.Setting("", settings.BackupEvery); !ok || state.UnconfirmedRestore() != "" {
		return p
	}
	values := settings.For(state, "")
	p.every, _ = values.Duration(settings.BackupEvery)
	p.keep, _ = values.Number(settings.BackupKeep)
	p.withFiles, _ = values.Bool(settings.BackupWithFiles)
	p.acceptLost, _ = values.Number(settings.BackupAcceptLost)

	// A date from a clock that was ahead would be newer than every backup, so they would never stop.
	isNewer := func(t, than time.Time) bool { return t.After(than) && !t.After(state.Now()) }
	if s, ok := state.Setting("", settings.BackupPassphrase); ok && isNewer(s.At, p.keysChangedAt) {
		p.keysChangedAt = s.At
	}
	for _, name := range []string{
		settings.BackupPassphrase, settings.BackupEvery, settings.BackupKeep, settings.BackupWithFiles,
		settings.BackupAcceptLost,
	} {
		if s, ok := state.Setting("", name); ok && isNewer(s.At, p.setAt) {
			p.setAt = s.At
		}
	}
	if r, ok := state.KeyRotation(); ok && r.Phase == fsm.RotationFinished && isNewer(r.EndedAt, p.keysChangedAt) {
		p.keysChangedAt = r.EndedAt
	}
	return p
}

// untilDue returns the time until the next backup. Each interval has one, and intervals start at multiples of their
// length in UTC, so a late backup does not delay the next.
func (p policy) untilDue(last fsm.Backups, now time.Time) time.Duration {
	switch {
	case p.every == 0:
		return maxSleep
	case p.keysChangedAt.After(last.StateTime), last.StoredAt.Sub(now) > p.every: // the latter had a wrong clock
		return 0
	case !last.StoredAt.Equal(last.SavedAt) && p.setAt.After(last.StateTime):
		// An incomplete backup is not repeated on a timer, because the repeats would displace the older incomplete ones.
		return 0
	}
	return last.StoredAt.Truncate(p.every).Add(p.every).Sub(now)
}

// Run saves backups until ctx is done. ctx must end when leadership is lost.
func (s *Scheduler) Run(ctx context.Context) error {
	var failedWith policy // a change of the settings may remove the cause, so it ends the delay
	var retryAt time.Time
	var delay time.Duration
	for ctx.Err() == nil {
		state, changed := s.cfg.Watch()
		p := policyOf(state)
		if p != failedWith {
			retryAt, delay = time.Time{}, 0
		}
		if wait := max(p.untilDue(state.Backups(), time.Now()), time.Until(retryAt)); wait > 0 {
			select {
			case <-ctx.Done():
			case <-changed:
			case <-time.After(min(wait, maxSleep)):
			}
			continue
		}
		failedWith = policy{}
		if err := s.save(ctx, state, p); err != nil && ctx.Err() == nil {
			delay = min(max(2*delay, minRetry), maxRetry, p.every)
			failedWith, retryAt = p, time.Now().Add(delay)
			s.recordFailure(ctx, err)
		}
	}
	return nil
}

func (s *Scheduler) recordFailure(ctx context.Context, cause error) {
	s.cfg.Log.Error("scheduled backup failed", "error", cause)
	state, _ := s.cfg.Watch()
	record := state.Backups()
	s.setError(&record, cause.Error())
	if err := s.record(ctx, record); err != nil && ctx.Err() == nil {
		s.cfg.Log.Warn("cannot record the failure of a backup", "error", err)
	}
}

func (s *Scheduler) setError(record *fsm.Backups, text string) {
	record.Error, record.FailedAt = display.Line("on "+s.cfg.Node+": "+text, maxErrorLen), time.Now().UTC()
}

func (s *Scheduler) record(ctx context.Context, record fsm.Backups) error {
	result, err := s.cfg.Propose(ctx, fsm.Command{SetBackups: &record})
	if err != nil {
		return err
	}
	return result.Err
}
