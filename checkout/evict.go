package checkout

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

const (
	// minIdleTime is how long a mirror is protected from eviction after its last use. The caller may be about to
	// create a workspace from it.
	minIdleTime = time.Hour
	// touchInterval is the minimum time between writes of a mirror's last-use time to disk.
	touchInterval = 5 * time.Minute
)

// IdleMirror describes a mirror that can be evicted.
type IdleMirror struct {
	Repo  string
	Bytes int64     // total size of its files
	Used  time.Time // last use; may lag by a few minutes
}

// Idle lists the evictable mirrors, least recently used first. A mirror is evictable if it has been unused for an
// hour, no fetch is running, and its ObjectsDir is not in inUse.
func (s *Mirrors) Idle(inUse []string) []IdleMirror {
	var list []IdleMirror
	for _, candidate := range s.evictionCandidates(inUse) {
		list = append(list, candidate.IdleMirror)
	}
	return list
}

// Evict removes evictable mirrors, least recently used first, until it has freed the given bytes or none is left.
// Ensure recreates a mirror on demand.
func (s *Mirrors) Evict(bytes int64, inUse []string) (freed int64, err error) {
	for _, candidate := range s.evictionCandidates(inUse) {
		if freed >= bytes {
			break
		}
		trash, moveErr := s.detach(candidate.mirror, inUse)
		if trash == "" {
			err = errors.Join(err, moveErr)
			continue
		}
		s.log.Info("evicting unused mirror", "repo", candidate.Repo, "used", candidate.Used, "bytes", candidate.Bytes)
		if rmErr := os.RemoveAll(trash); rmErr != nil {
			err = errors.Join(err, fmt.Errorf("remove mirror of %s: %w", candidate.Repo, rmErr))
			continue
		}
		freed += candidate.Bytes
	}
	return freed, err
}

type evictionCandidate struct {
	IdleMirror
	*mirror
}

func (s *Mirrors) evictionCandidates(inUse []string) []evictionCandidate {
	var list []evictionCandidate
	s.mu.Lock()
	for _, m := range s.mirrors {
		if used, ok := m.idleSince(inUse); ok {
			list = append(list, evictionCandidate{IdleMirror{Repo: m.Repo, Used: used}, m})
		}
	}
	s.mu.Unlock()
	for candidate := range list {
		list[candidate].Bytes = treeSize(list[candidate].dir)
	}
	slices.SortFunc(list, func(a, b evictionCandidate) int { return a.Used.Compare(b.Used) })
	return list
}

// idleSince returns the mirror's last use and whether it is evictable. The caller holds Mirrors.mu.
func (m *mirror) idleSince(inUse []string) (time.Time, bool) {
	info, err := os.Stat(filepath.Join(m.dir, labelFile))
	if err != nil || slices.Contains(inUse, m.objects()) || len(m.writeLock) > 0 {
		return time.Time{}, false
	}
	used := info.ModTime()
	if m.used.After(used) {
		used = m.used
	}
	return used, time.Since(used).Abs() > minIdleTime
}

// detach moves a mirror into a temporary directory and returns that directory for the caller to delete. After a
// crash, Open deletes it. detach returns "" if the mirror is in use again. The move is atomic for other callers:
// either they use the mirror first and it stays, or they find no mirror.
func (s *Mirrors) detach(m *mirror, inUse []string) (trash string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := m.idleSince(inUse); !ok {
		return "", nil
	}
	select {
	case m.writeLock <- struct{}{}:
		defer func() { <-m.writeLock }()
	default: // a fetch is running
		return "", nil
	}
	if trash, err = os.MkdirTemp(s.cfg.Dir, ".new-"); err == nil {
		err = os.Rename(m.dir, filepath.Join(trash, "mirror"))
	}
	if err != nil {
		if trash != "" {
			err = errors.Join(err, os.Remove(trash))
		}
		return "", fmt.Errorf("remove mirror of %s: %w", m.Repo, err)
	}
	m.initialized, m.usedOnDisk = false, time.Time{}
	m.usedCommits = nil
	m.invalidateRefs()
	m.stopReaders() // it would keep serving objects from the deleted files
	return trash, nil
}

// recordUse protects the mirror from eviction for minIdleTime. The time is persisted as the modification time of the
// label file. The caller holds Mirrors.mu.
func (m *mirror) recordUse() {
	m.used = time.Now()
	if m.used.Sub(m.usedOnDisk) < touchInterval {
		return
	}
	// On error the mirror does not exist yet, and will get a new label.
	if os.Chtimes(filepath.Join(m.dir, labelFile), m.used, m.used) == nil {
		m.usedOnDisk = m.used
	}
}

func (m *mirror) objects() string { return filepath.Join(m.dir, "objects") }

func treeSize(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // the tree may be changing; an estimate is enough
		}
		if info, err := d.Info(); err == nil && info.Mode().IsRegular() {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
