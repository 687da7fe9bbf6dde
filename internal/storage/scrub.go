package main

import (
	"context"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/time/rate"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

// scrubber reads this node's blobs now and then, and brings those again whose bytes have
// changed: disks lie.
type scrubber struct {
	stores   map[fsm.BlobKind]blobs
	state    func() *fsm.State
	room     func(bytes int64) bool // on the disk
	every    time.Duration          // between two passes
	memory   string                 // the file that says when the last one ended
	keepLogs time.Duration
	limit    int64 // bytes a second
	found    suspects
	lacking  chan struct{} // of one: a blob was dropped that could not be brought again at once
	log      *slog.Logger
}

func (n *node) scrubber() *scrubber {
	return &scrubber{
		stores: n.stores(), state: n.replica.State, room: n.room, found: n.suspects, lacking: make(chan struct{}, 1),
		every: n.cfg.scrubEvery, memory: filepath.Join(n.cfg.dataDir, "scrubbed"), keepLogs: n.cfg.keepLogsFor, limit: n.cfg.repairBytes / 4, log: n.log.With("part", "scrub"),
	}
}

func (s *scrubber) run(ctx context.Context) error {
	last, err := s.recall(time.Now())
	if err != nil {
		s.log.Warn("look up when blobs were last verified", "error", err)
	}
	for {
		pause := time.NewTimer(time.Until(last.Add(s.every)))
		select {
		case <-ctx.Done():
			pause.Stop()
			return nil
		case <-pause.C:
		}
		for kind, store := range s.stores {
			s.pass(ctx, kind, store)
		}
		if ctx.Err() != nil {
			return nil
		}
		last = time.Now()
		if err := s.note(last); err != nil {
			s.log.Warn("note that blobs were verified", "error", err)
		}
	}
}

// recall is when the last pass ended. That counts over restarts: a node that is started
// every day would never come to one. Where none is known, or it is yet to come, the time
// begins now.
func (s *scrubber) recall(now time.Time) (time.Time, error) {
	text, err := os.ReadFile(s.memory)
	if err == nil {
		var last time.Time
		if last, err = time.Parse(time.RFC3339Nano, string(text)); err == nil && !last.After(now) {
			return last, nil
		}
	}
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return now, errors.Join(err, s.note(now))
}

func (s *scrubber) note(last time.Time) error {
	return writeDurably(s.memory, []byte(last.UTC().Format(time.RFC3339Nano)))
}

func (s *scrubber) pass(ctx context.Context, kind fsm.BlobKind, store blobs) {
	list, err := store.List()
	if err != nil {
		s.log.Warn("look for blobs to verify", "kind", kind, "error", err)
		return
	}
	limit := rate.NewLimiter(rate.Limit(s.limit), giveChunk)
	for _, b := range list {
		if pay(ctx, limit, b.Size) != nil {
			return
		}
		if s.check(ctx, kind, store, b.Digest); ctx.Err() != nil {
			return
		}
	}
}

// pay waits for as many bytes as are about to be moved.
func pay(ctx context.Context, limit *rate.Limiter, bytes int64) error {
	for left := bytes; left > 0; left -= giveChunk {
		if err := limit.WaitN(ctx, int(min(left, giveChunk))); err != nil {
			return err
		}
	}
	return nil
}

// repair makes good what was found while it was read, until ctx ends.
func (s *scrubber) repair(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case b := <-s.found:
			s.check(ctx, b.kind, s.stores[b.kind], b.digest)
		}
	}
}

// check reads a blob, and brings it again where it has rotted.
func (s *scrubber) check(ctx context.Context, kind fsm.BlobKind, store blobs, digest string) {
	if err := store.Verify(ctx, digest, -1); !errors.Is(err, blob.ErrCorrupt) {
		return
	}
	s.log.Warn("a blob's bytes have changed on this disk, fetching it again", "kind", kind, "digest", digest)
	if err := s.heal(ctx, kind, store, digest); err != nil {
		s.log.Warn("fetch a blob again, trying later", "kind", kind, "digest", digest, "error", err)
		select {
		case s.lacking <- struct{}{}:
		default: // restock is to look already
		}
	}
}

// heal brings a blob from another holder. What it can't bring now, restock does later.
func (s *scrubber) heal(ctx context.Context, kind fsm.BlobKind, store blobs, digest string) error {
	for ref, b := range s.state().Blobs() {
		if ref.Kind.Store() == kind && b.Digest == digest {
			_, err := store.Path(ctx, b)
			return err
		}
	}
	return errors.New("nothing is known that it is of")
}

// suspects are blobs that were found to have rotted while another node read them.
type suspects chan suspect

type suspect struct {
	kind   fsm.BlobKind // of the store
	digest string
}

// add never waits: what finds no room is found again by the next who reads it.
func (s suspects) add(kind fsm.BlobKind, digest string) {
	select {
	case s <- suspect{kind, digest}:
	default:
	}
}

// compared is a blob that is compared with its name while it is read.
type compared struct {
	file   *os.File // not embedded: all is to go through Read
	sum    hash.Hash
	digest string
	rotten func()
}

func (c *compared) Read(p []byte) (int, error) {
	n, err := c.file.Read(p)
	c.sum.Write(p[:n])
	if err != nil && (!errors.Is(err, io.EOF) || hex.EncodeToString(c.sum.Sum(nil)) != c.digest) {
		c.rotten()
	}
	return n, err
}

func (c *compared) Close() error { return c.file.Close() }
