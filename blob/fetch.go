package blob

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// Path returns the path of a blob's file, which must not be modified. It verifies the contents first, unless the
// file is large, was verified within the last hour, and has the same inode, size and modification time. It fetches
// the blob from a holder if it is missing or corrupt. Concurrent callers share one transfer. Pin the blob if the
// file is needed for longer than Config.Floor.
func (s *Store) Path(ctx context.Context, b fsm.Blob) (string, error) {
	switch err := s.verifyIfNeeded(ctx, b.Digest); {
	case errors.Is(err, ErrCorrupt):
		s.log.Warn("blob is corrupt on this disk; fetching it again", "digest", b.Digest, "error", err)
	case err != nil && !errors.Is(err, ErrNotFound):
		return "", err
	}
	for {
		err := s.markUsed(b.Digest)
		if err == nil {
			return s.path(b.Digest), nil
		}
		if !digestPattern.MatchString(b.Digest) {
			return "", err
		}
		ch := s.fetch.DoChan(b.Digest, func() (any, error) {
			if s.markUsed(b.Digest) == nil { // another transfer has ended since the check above
				return nil, nil
			}
			return nil, s.downloadAnywhere(ctx, b)
		})
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case r := <-ch:
			if errors.Is(r.Err, errFetchCanceled) {
				if err := ctx.Err(); err != nil {
					return "", err
				}
				continue // another caller's context was canceled
			}
			if r.Err != nil {
				return "", r.Err
			}
		}
	}
}

var errFetchCanceled = errors.New("the caller that started the transfer canceled it")

// downloadAnywhere tries a blob's holders and then Config.Others. If all fail, it returns the error of the holders.
func (s *Store) downloadAnywhere(ctx context.Context, b fsm.Blob) error {
	err := s.download(ctx, b.Digest, b.Holders)
	if err == nil || s.cfg.Others == nil || errors.Is(err, errFetchCanceled) {
		return err
	}
	others := slices.DeleteFunc(s.cfg.Others(), func(id fsm.NodeID) bool { return slices.Contains(b.Holders, id) })
	if otherErr := s.download(ctx, b.Digest, others); otherErr == nil || errors.Is(otherErr, errFetchCanceled) {
		return otherErr
	}
	return err
}

func (s *Store) download(ctx context.Context, digest string, holders []fsm.NodeID) error {
	if s.cfg.Fetch == nil || len(holders) == 0 {
		return fmt.Errorf("blob %s: %w, and no other node is known to hold it", digest, ErrNotFound)
	}
	var missing, failed []error
	if s.cfg.Near != nil {
		holders = s.cfg.Near(holders)
	}
	for _, node := range holders {
		err := s.downloadFrom(ctx, node, digest)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return errFetchCanceled
		}
		from := "from node "
		if node.IsBucket() {
			from = "from "
		}
		err = fmt.Errorf("%s%s: %w", from, node, err)
		if errors.Is(err, ErrNotFound) || errors.Is(err, ErrCorrupt) {
			missing = append(missing, err)
		} else {
			failed = append(failed, err)
		}
	}
	if len(failed) == 0 {
		return fmt.Errorf("fetch blob %s: %w: %w", digest, ErrGone, errors.Join(missing...))
	}
	for _, err := range missing { // only the text: the result must not match ErrNotFound while a holder may return
		failed = append(failed, errors.New(err.Error()))
	}
	return fmt.Errorf("fetch blob %s: %w: %w", digest, ErrUnreachable, errors.Join(failed...))
}

func (s *Store) downloadFrom(ctx context.Context, node fsm.NodeID, digest string) error {
	body, err := s.cfg.Fetch(ctx, node, digest)
	if err != nil {
		return err
	}
	_, _, err = s.put(ctx, body, s.cfg.Limit, digest)
	return errors.Join(err, body.Close())
}
