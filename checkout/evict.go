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
	// keptFor is how long a mirror is safe after its last use: whoever used it may
	// be about to make a workspace of it.
	minIdleTime = time.Hour
	// notedEvery is how old a use may be that is not written down again.
	touchInterval = 5 * time.Minute
)

// Idle is a mirror that may go.
type IdleMirror struct {
	Repo  string
	Bytes int64     // of its files
	Used  time.Time // some minutes behind at most
}

// Idle lists the mirrors that may go, the least recently used first: those that
// were not used for an hour, that nobody fetches into, and that aren't among lent,
// the ObjectsDirs that workspaces in use borrow from.
func (s *Mirrors) Idle(inUse []string) []IdleMirror {
	var list []IdleMirror
	for _, i := range s.evictionCandidates(inUse) {
		list = append(list, i.Idle)
	}
	return list
}

// Evict removes whole mirrors that may go, the least recently used first, until
// bytes are free or none is left. Ensure makes one again when it is wanted.
func (s *Mirrors) Evict(bytes int64, inUse []string) (freed int64, err error) {
	for _, i := range s.evictionCandidates(inUse) {
		if freed >= bytes {
			break
		}
		trash, moveErr := s.detach(i.mirror, inUse)
		if trash == "" {
			err = errors.Join(err, moveErr)
			continue
		}
		s.log.Info("remove a mirror that was not used for long", "repo", i.Repo, "used", i.Used, "bytes", i.Bytes)
		if rmErr := os.RemoveAll(trash); rmErr != nil {
			err = errors.Join(err, fmt.Errorf("remove mirror of %s: %w", i.Repo, rmErr))
			continue
		}
		freed += i.Bytes
	}
	return freed, err
}

type evictionCandidate struct {
	Idle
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
	for i := range list {
		list[i].Bytes = treeSize(list[i].dir)
	}
	slices.SortFunc(list, func(a, b evictionCandidate) int { return a.Used.Compare(b.Used) })
	return list
}

// idleSince reports whether the mirror may go, and its last use, under Mirrors.mu.
func (m *mirror) idleSince(inUse []string) (time.Time, bool) {
	info, err := os.Stat(filepath.Join(m.dir, labelFile))
	if err != nil || slices.Contains(inUse, m.objects()) || len(m.writeLock) > 0 {
		return time.Time{}, false
	}
	used := info.ModTime()
	if m.used.After(used) {
		used = m.used
	}
	return used, time.Since(used) > minIdleTime
}

// moveAway takes a mirror out of its place, unless it is used by now, to where the
// next Open would throw it away too. It is one step for whoever wants the mirror at
// this moment: they come before, and it stays, or they find none.
func (s *Mirrors) detach(m *mirror, inUse []string) (trash string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := m.idleSince(inUse); !ok {
		return "", nil
	}
	select {
	case m.writeLock <- struct{}{}:
		defer func() { <-m.writeLock }()
	default: // someone fetches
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
	m.invalidateRefs()
	m.stopReader() // it would go on answering from files that have gone
	return trash, nil
}

// noteUse keeps the mirror for an hour, also over a restart: by its label's time.
// Under Mirrors.mu.
func (m *mirror) recordUse() {
	m.used = time.Now()
	if m.used.Sub(m.usedOnDisk) < touchInterval {
		return
	}
	if os.Chtimes(filepath.Join(m.dir, labelFile), m.used, m.used) == nil { // else there is none yet, and its label will be new
		m.usedOnDisk = m.used
	}
}

func (m *mirror) objects() string { return filepath.Join(m.dir, "objects") }

func treeSize(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // it is changing: this is an estimate
		}
		if info, err := d.Info(); err == nil && info.Mode().IsRegular() {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
