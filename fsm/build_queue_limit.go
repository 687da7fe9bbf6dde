package fsm

import (
	"fmt"
	"strconv"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// The queue limit is the maximum number of unfinished builds of one repository.
const (
	// QueueLimitSetting is the name of the setting that holds the limit.
	QueueLimitSetting = "queue-limit"
	// DefaultQueueLimit applies if the setting is unset.
	DefaultQueueLimit = 10_000
)

// UnfinishedBuilds counts the builds of a repository that count towards its queue limit.
func (s *State) UnfinishedBuilds(repo string) int {
	n, _ := s.unfinished.Get(nameKey(repo))
	return n
}

// CheckQueue returns an error that wraps ErrQueueFull if a repository cannot accept another build.
func (s *State) CheckQueue(repo string) error {
	limit, _ := s.Setting(repo, QueueLimitSetting)
	return checkQueue(s.version, repo, s.UnfinishedBuilds(repo), limit)
}

// checkQueue is State.CheckQueue for use during Apply.
func (tx *txn) checkQueue(repo string) error {
	limit, _ := tx.setting(repo, QueueLimitSetting)
	n, _ := tx.unfinished.Get(nameKey(repo))
	return checkQueue(tx.version, repo, n, limit)
}

// checkQueue compares a number of unfinished builds with the limit. setting is nil if it is unset.
func checkQueue(version uint, repo string, unfinished int, setting *Setting) error {
	limit := DefaultQueueLimit
	if setting != nil {
		if n, err := strconv.Atoi(setting.Value); err == nil && n > 0 {
			limit = n
		}
	}
	if version < stateversion.Repos || unfinished < limit {
		return nil
	}
	return fmt.Errorf("%w: %s has reached its limit of unfinished builds (%d); "+
		"wait for builds to finish, cancel some, or raise the setting %s", ErrQueueFull, repo, limit, QueueLimitSetting)
}

// inQueue reports whether the build counts towards the queue limit. Forks that await approval have their own limit,
// so that outsiders cannot fill the queue.
func (b *Build) inQueue() bool { return !b.Status.Terminal() && !b.unapproved() }

// countUnfinished updates the index of unfinished builds when b replaces old. old is nil for a new build.
func (tx *txn) countUnfinished(old, b *Build) {
	if old != nil && old.Commit.Repo == b.Commit.Repo && old.inQueue() == b.inQueue() {
		return
	}
	if old != nil && old.inQueue() {
		tx.addUnfinished(old.Commit.Repo, -1)
	}
	if b.inQueue() {
		tx.addUnfinished(b.Commit.Repo, 1)
	}
}

func (tx *txn) addUnfinished(repo string, delta int) {
	key := nameKey(repo)
	if n, _ := tx.unfinished.Get(key); n+delta > 0 {
		tx.unfinished.Insert(key, n+delta)
	} else {
		tx.unfinished.Delete(key)
	}
}

// verifyUnfinished recounts the unfinished builds of each repository.
func (s *State) verifyUnfinished() error {
	counts := make(map[string]int)
	for b := range s.Builds(0) {
		if b.inQueue() {
			counts[b.Commit.Repo]++
		}
	}
	for repo, n := range counts {
		if got := s.UnfinishedBuilds(repo); got != n {
			return fmt.Errorf("%s has %d unfinished builds, but the index has %d", repo, n, got)
		}
	}
	if len(counts) != s.unfinished.Len() {
		return fmt.Errorf("%d repositories have unfinished builds, but the index has %d", len(counts), s.unfinished.Len())
	}
	return nil
}
