package history

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"

	"github.com/codepr/narwhal/fsm"
)

// In a backup, the state is followed by the files of its segments, in the order of BackupSegments. The manifest
// has their sizes and digests, so they need no framing. A backup from before the history has no segments.

// BackupSegments yields the segments that a backup of a state contains: all that are not lost.
func BackupSegments(state *fsm.State) iter.Seq[*fsm.Segment] {
	return func(yield func(*fsm.Segment) bool) {
		for _, s := range state.Manifest().Segments {
			if !s.Lost && !yield(s) {
				return
			}
		}
	}
}

// OpenSegment opens a segment's file after verifying it. It fetches a missing or damaged file.
func (s *Store) OpenSegment(ctx context.Context, segment *fsm.Segment) (*os.File, error) {
	if err := s.fetch(ctx, segment.Digest); err != nil {
		return nil, fmt.Errorf("read history segment %.12s: %w", segment.Digest, err)
	}
	return os.Open(s.path(segment.Digest))
}

// WriteBackup writes the segment files of a state to w.
func (s *Store) WriteBackup(ctx context.Context, w io.Writer, state *fsm.State) error {
	for segment := range BackupSegments(state) {
		f, err := s.OpenSegment(ctx, segment)
		if err != nil {
			return err
		}
		_, err = io.Copy(w, f)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// Holds reports whether the store has, or can fetch, an undamaged file of a segment.
func (s *Store) Holds(ctx context.Context, segment *fsm.Segment) bool {
	return s.fetch(ctx, segment.Digest) == nil
}

// OmittedError is returned when a backup lacks some of its segments, or has them damaged. The other segments have been
// read, and the reader is at the end of the history.
type OmittedError struct{ Segments []*fsm.Segment }

func (e *OmittedError) Error() string {
	return fmt.Sprintf("%d history segments are missing from the snapshot or damaged", len(e.Segments))
}

// RestoreBackup stores the files that WriteBackup wrote. It reads nothing beyond them. A damaged file is stored under
// its own digest, so the node later deletes it as unused.
func (s *Store) RestoreBackup(ctx context.Context, r io.Reader, state *fsm.State) error {
	return readBackup(r, state, func(file io.Reader) (string, error) {
		digest, _, err := s.files.Put(ctx, file, MaxSegmentSize)
		return digest, err
	})
}

// VerifyBackup is like RestoreBackup, but only checks the files.
func VerifyBackup(r io.Reader, state *fsm.State) error {
	return readBackup(r, state, func(file io.Reader) (string, error) {
		sum := sha256.New()
		_, err := io.Copy(sum, file)
		return hex.EncodeToString(sum.Sum(nil)), err
	})
}

func readBackup(r io.Reader, state *fsm.State, consume func(file io.Reader) (digest string, err error)) error {
	var omitted []*fsm.Segment
	for segment := range BackupSegments(state) {
		digest, err := consume(io.LimitReader(r, segment.Size))
		if err != nil {
			return fmt.Errorf("read history segment %.12s from the snapshot: %w", segment.Digest, err)
		}
		if digest != segment.Digest {
			omitted = append(omitted, segment)
		}
	}
	if omitted != nil {
		return &OmittedError{omitted}
	}
	return nil
}
