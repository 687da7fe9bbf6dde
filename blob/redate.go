package blob

import (
	"errors"
	"fmt"
	"os"
	"time"
)

// Redate moves the last use of each blob forward to the time that correct returns for it, unless that is in the future.
func (s *Store) Redate(correct func(usedAt time.Time) time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	list, err := s.list()
	if err != nil {
		return fmt.Errorf("list blobs: %w", err)
	}

	for _, b := range list {
		if at := correct(b.UsedAt); at.After(b.UsedAt) && at.Before(time.Now()) {
			err = errors.Join(err, os.Chtimes(s.path(b.Digest), at, at))
		}
	}
	return err
}
