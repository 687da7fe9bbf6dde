package history

import (
	"context"
	"errors"
	"fmt"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

// VerifyLost returns an error unless exactly those segments are marked as lost that no available node has. The marks
// follow the files only after a delay.
func (s *Store) VerifyLost(ctx context.Context, m *fsm.Manifest) error {
	for _, segment := range m.Segments {
		if !segment.Lost && s.files.Has(segment.Digest) {
			continue
		}

		err := s.fetch(ctx, segment.Digest)
		isMissing := errors.Is(err, blob.ErrNotFound) || errors.Is(err, blob.ErrGone)
		switch {
		case err != nil && !isMissing:
			return fmt.Errorf("cannot ask all nodes for history segment %.12s; try again: %w", segment.Digest, err)
		case isMissing && !segment.Lost:
			return fmt.Errorf("the leader is still searching for history segment %.12s; try again in a minute", segment.Digest)
		case !isMissing && segment.Lost:
			return fmt.Errorf("a node has history segment %.12s again, so its builds are not lost", segment.Digest)
		}
	}
	return nil
}
