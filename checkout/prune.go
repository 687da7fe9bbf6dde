package checkout

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// A force push or a deleted branch leaves unreachable objects in a mirror. Once in each prunePeriod, the mirror gets a
// single new pack with the history of its branches and tags, and of the commits that were used in that period. A retry
// may need such a commit after the remote has deleted it.
//
// The period is the sum of the durations that Prune is given, so a wrong clock does not shorten it.

const (
	prunePeriod     = 30 * 24 * time.Hour
	pruneRetryDelay = 6 * time.Hour
	// pruneIdleTime is how long a mirror must be unused. It covers the readers that have no workspace.
	pruneIdleTime = 5 * time.Minute
	// busyPrunePeriod is the period of a mirror that is never idle for so long. Any use still ends the attempt.
	busyPrunePeriod = 2 * prunePeriod

	periodFile = "narwhal-period" // the elapsed part of the period
	usedFile   = "narwhal-used"   // the commits that were used in it
)

// errMirrorUsed is returned if a mirror was used while its new pack was written.
var errMirrorUsed = errors.New("the mirror is in use again")

// Prune deletes the unreachable objects of the mirrors for which that is due, unless their ObjectsDir is in inUse. The
// caller must call it periodically from one goroutine, with the time since the last call.
func (s *Mirrors) Prune(ctx context.Context, elapsed time.Duration, inUse func() []string) (err error) {
	s.mu.Lock()
	all := slices.Collect(maps.Values(s.mirrors))
	s.mu.Unlock()

	for _, m := range all {
		if m.holdsPushes() || !isRepository(m.dir) || ctx.Err() != nil {
			continue
		}

		if pruneErr := s.pruneIfDue(ctx, m, elapsed, inUse); pruneErr != nil {
			err = errors.Join(err, fmt.Errorf("prune mirror of %s: %w", m.Repo, pruneErr))
		}
	}
	return err
}

// holdsPushes reports whether the mirror's objects come from bundles. Those also have tags and the commits of submodules,
// which no used commit reaches.
func (m *mirror) holdsPushes() bool {
	return strings.HasPrefix(m.Source, "push:") || strings.HasPrefix(m.Source, "push/")
}

func (s *Mirrors) pruneIfDue(ctx context.Context, m *mirror, elapsed time.Duration, inUse func() []string) error {
	text, _ := os.ReadFile(filepath.Join(m.dir, periodFile)) // if it is missing or damaged, the period starts again
	age, _ := time.ParseDuration(string(text))
	age += elapsed
	if age < prunePeriod || slices.Contains(inUse(), m.objects()) {
		return m.setPeriod(age)
	}

	s.mu.Lock()
	lastUse := m.used
	used := slices.Collect(maps.Keys(m.usedCommits))
	s.mu.Unlock()

	period := prunePeriod
	if time.Since(lastUse).Abs() < pruneIdleTime {
		period = busyPrunePeriod
	}
	if age < period {
		return m.setPeriod(age)
	}

	if err := m.setPeriod(period - pruneRetryDelay); err != nil {
		return err
	}
	if err := s.prune(ctx, m, lastUse, used); !errors.Is(err, errMirrorUsed) {
		return err
	}
	return nil
}

func (m *mirror) setPeriod(age time.Duration) error {
	return os.WriteFile(filepath.Join(m.dir, periodFile), []byte(age.String()), 0o644)
}

// prune replaces the packs of a mirror and of its shallow store, and starts a new period. It holds no lock while git
// runs, so it delays no job.
func (s *Mirrors) prune(ctx context.Context, m *mirror, lastUse time.Time, used []string) error {
	recorded, err := os.ReadFile(filepath.Join(m.dir, usedFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	used = append(used, strings.Fields(string(recorded))...)
	used = slices.DeleteFunc(used, func(sha string) bool { return checkSHA(sha) != nil })

	before := treeSize(m.objects())
	for _, store := range []*mirror{m, m.shallow} {
		err := store.repackReachable(ctx, used, func(install func() error) error { return s.ifUnused(m, lastUse, install) })
		if err != nil {
			return err
		}
	}
	s.log.Info("deleted unreachable objects from mirror", "repo", m.Repo, "bytes", max(0, before-treeSize(m.objects())))

	return s.ifUnused(m, lastUse, func() error {
		if err := m.setPeriod(0); err != nil {
			return err
		}

		m.usedCommits = nil
		return os.RemoveAll(filepath.Join(m.dir, usedFile))
	})
}

// ifUnused calls change unless the mirror was used after lastUse. No use starts meanwhile.
func (s *Mirrors) ifUnused(m *mirror, lastUse time.Time, change func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !m.used.Equal(lastUse) {
		return errMirrorUsed
	}
	return change()
}

// recordCommit protects a commit from the next prune. The caller holds Mirrors.mu.
func (m *mirror) recordCommit(sha string) {
	if m.usedCommits[sha] || m.holdsPushes() {
		return
	}

	f, err := os.OpenFile(filepath.Join(m.dir, usedFile), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err == nil {
		_, err = f.WriteString("\n" + sha) // this also ends a line that a crash has cut short
		err = errors.Join(err, f.Close())
	}

	if m.usedCommits == nil {
		m.usedCommits = make(map[string]bool)
	}
	m.usedCommits[sha] = err == nil // the mirror may not exist yet; the next use tries again
}
