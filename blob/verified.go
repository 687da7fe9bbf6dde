package blob

// This file lets Path skip hashing a large blob that it has verified recently. Jobs use the same caches again and again,
// and a job that mounts one does not read its archive at all.

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"time"
)

const (
	// minRememberedSize is in bytes. Hashing a smaller blob takes about a millisecond.
	minRememberedSize = 1 << 20
	// verificationLifetime limits how long Path can miss a fault of the disk, which changes no metadata.
	verificationLifetime = time.Hour
)

// verification records that a file has matched its digest.
type verification struct {
	// file has no usable change time, because each hard link for a job changes that.
	file fs.FileInfo
	at   time.Time
}

// covers reports whether the verification still applies to a file.
func (v verification) covers(file fs.FileInfo) bool {
	if v.file == nil || v.isExpired() {
		return false
	}
	return os.SameFile(v.file, file) && v.file.Size() == file.Size() && v.file.ModTime().Equal(file.ModTime())
}

func (v verification) isExpired() bool { return time.Since(v.at) > verificationLifetime }

// verifyIfNeeded is like Verify, but does not read a file that an earlier verification covers.
func (s *Store) verifyIfNeeded(ctx context.Context, digest string) error {
	file, verified := s.lookUpVerified(digest) // before the read, so that a write during it counts as a change
	if verified {
		return nil
	}

	err := s.Verify(ctx, digest, -1)
	if err != nil || file == nil || file.Size() < minRememberedSize {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.verified, func(_ string, v verification) bool { return v.isExpired() })
	s.verified[digest] = verification{file: file, at: time.Now()}
	return nil
}

// lookUpVerified returns a blob's metadata, or nil, and whether a verification covers the file.
func (s *Store) lookUpVerified(digest string) (file fs.FileInfo, verified bool) {
	if !digestPattern.MatchString(digest) {
		return nil, false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	file, err := os.Lstat(s.path(digest))
	if err != nil {
		return nil, false
	}
	return file, s.verified[digest].covers(file)
}

// setUsedAt sets the modification time of a blob whose metadata is file, and keeps its verification. The caller must hold
// s.mu.
func (s *Store) setUsedAt(digest string, file fs.FileInfo, at time.Time) error {
	err := os.Chtimes(s.path(digest), at, at)
	v := s.verified[digest]
	if err != nil || !v.covers(file) {
		delete(s.verified, digest)
		return err
	}

	v.file, err = os.Lstat(s.path(digest)) // the file system may round the time
	s.verified[digest] = v
	return err
}
