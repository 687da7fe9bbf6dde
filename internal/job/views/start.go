package views

// This file starts and ends a node's mounter.

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"
)

// retryDelay is how long jobs unpack after the mounter has failed to start.
const retryDelay = 5 * time.Minute

type failedStart struct {
	err error
	at  time.Time
}

// Failure returns the error of the mounter's last start, unless it is time to try again. It does not block.
func (s *Store) Failure() error {
	if f := s.failure.Load(); f != nil && time.Since(f.at) < retryDelay {
		return f.err
	}
	return nil
}

// Check returns the reason why jobs cannot have views, or nil. It leaves no mounter running that no job has needed.
func (s *Store) Check(ctx context.Context) error {
	if err := s.lock(ctx); err != nil {
		return err
	}
	defer s.unlock()
	if s.isRunning() {
		return nil
	}

	s.failure.Store(nil)
	m, err := s.startUnlessFailed(ctx)
	if err != nil {
		return err
	}
	return m.conn.Close()
}

func (s *Store) lock(ctx context.Context) error {
	select {
	case s.starting <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Store) unlock() { <-s.starting }

// isRunning reports whether there is a mounter. The caller holds the lock.
func (s *Store) isRunning() bool { return s.mounter != nil && !s.mounter.hasExited() }

// Close ends the mounter. The views of running jobs keep working.
func (s *Store) Close() {
	s.starting <- struct{}{}
	s.closed = true
	if s.mounter != nil {
		_ = s.mounter.conn.Close() // the next sweep removes a container that remains
	}
	s.unlock()
	s.running.Wait()
}

// connect returns the mounter, and starts it if necessary.
func (s *Store) connect(ctx context.Context) (m *mounter, err error) {
	if err := s.lock(ctx); err != nil {
		return nil, err
	}
	defer s.unlock()

	if !s.isRunning() {
		s.mounter, err = s.startUnlessFailed(ctx)
	}
	return s.mounter, err
}

// startUnlessFailed records a failure. The caller holds the lock.
func (s *Store) startUnlessFailed(ctx context.Context) (*mounter, error) {
	if s.closed {
		return nil, errMounterExited
	}
	if err := s.Failure(); err != nil {
		return nil, err
	}

	m, err := s.start(ctx)
	if err != nil && ctx.Err() == nil {
		s.failure.Store(&failedStart{err: err, at: time.Now()})
	}
	return m, err
}

func (s *Store) start(ctx context.Context) (*mounter, error) {
	if err := os.MkdirAll(filepath.Join(s.cfg.Dir, storeDir), 0o700); err != nil { // otherwise root would own it
		return nil, err
	}
	conn, err := s.cfg.Start(ctx)
	if err != nil {
		return nil, err
	}

	m := &mounter{conn: conn, exited: make(chan struct{}), waiting: make(map[int]chan reply)}
	s.running.Go(m.readReplies)
	if _, err := m.call(ctx, command{}); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return m, nil
}
