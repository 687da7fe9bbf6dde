package blob

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

// uploadMarkerPrefix starts the names of the empty marker files for blobs that are waiting for upload.
const uploadMarkerPrefix = "wait-"

func (s *Store) uploadMarkerPath(digest string) string {
	return filepath.Join(s.cfg.Dir, uploadMarkerPrefix+digest)
}

// Wait protects a blob from eviction until Settle is called, even across restarts. Use it while this node has the
// only copy of a blob that is still to be uploaded.
func (s *Store) Wait(digest string) error {
	if !digestPattern.MatchString(digest) {
		return fmt.Errorf("blob %q: %w", digest, ErrNotFound)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.waiting[digest]; ok {
		return nil
	}
	f, err := os.OpenFile(s.uploadMarkerPath(digest), os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		err = errors.Join(f.Close(), atomicfile.SyncDir(s.cfg.Dir))
	}
	if err != nil {
		return fmt.Errorf("mark blob as waiting for upload: %w", err)
	}
	s.waiting[digest] = time.Now()
	return nil
}

// Settle ends the protection that Wait started. It does nothing if the blob is not waiting.
func (s *Store) Settle(digest string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.waiting[digest]; !ok {
		return nil
	}
	if err := os.Remove(s.uploadMarkerPath(digest)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("clear the blob's upload marker: %w", err)
	}
	delete(s.waiting, digest)
	return nil
}

// Waiting returns the blobs that are waiting for upload, and since when.
func (s *Store) Waiting() map[string]time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.waiting)
}

// loadUploadMarkers loads the markers left by the previous process.
func (s *Store) loadUploadMarkers() error {
	entries, err := os.ReadDir(s.cfg.Dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		digest, ok := strings.CutPrefix(e.Name(), uploadMarkerPrefix)
		if !ok || !digestPattern.MatchString(digest) {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		s.waiting[digest] = info.ModTime()
	}
	return nil
}
