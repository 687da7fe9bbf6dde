package acme

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	lockPollInterval  = time.Second
	lockRenewInterval = fsm.ACMELockTTL / 4
	// unlockTimeout is short so that a node without a leader can stop. The lock then expires.
	unlockTimeout = 2 * time.Second
)

// errStorage marks the errors of calls to the leader.
var errStorage = errors.New("the ACME storage is unavailable")

// Sealer encrypts values for the replicated state. Package secret implements it.
type Sealer interface {
	Seal(repo, name, value string) ([]byte, error)
	Open(repo, name string, sealed []byte) (string, error)
}

// storage implements certmagic.Storage. Every call goes to the leader, so a read sees all earlier writes, also on a
// node without the Raft log.
type storage struct {
	deps       Deps
	callLeader func(context.Context, request) (response, error)
	running    context.Context // certmagic's maintenance has its own context, which does not end when the node stops

	mu       sync.Mutex
	held     map[string]heldLock // by name
	closed   bool
	renewals sync.WaitGroup
}

type heldLock struct {
	owner       string
	stopRenewal context.CancelFunc
	stopped     <-chan struct{} // closed when no renewal is in flight or due
}

func newStorage(running context.Context, deps Deps) *storage {
	call := func(ctx context.Context, in request) (response, error) {
		return storageCall.OnLeader(ctx, deps.Peers, in)
	}
	return &storage{deps: deps, callLeader: call, running: running, held: make(map[string]heldLock)}
}

// close waits for the goroutines that renew locks. The running context must be done.
func (s *storage) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.renewals.Wait()
}

func (s *storage) call(ctx context.Context, in request) (out response, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.running, cancel)()
	if out, err = s.callLeader(ctx, in); err == nil && out.Error != "" {
		err = errors.New(out.Error)
	}
	if err != nil {
		return out, fmt.Errorf("%w: %w", errStorage, err)
	}
	return out, nil
}

// find returns the file with the given key, or the files below that directory. It returns at least one.
func (s *storage) find(ctx context.Context, key string) ([]fsm.ACMEFile, error) {
	out, err := s.call(ctx, request{Read: key})
	if err == nil && len(out.Files) == 0 {
		err = fmt.Errorf("%s: %w", key, fs.ErrNotExist)
	}
	return out.Files, err
}

func (s *storage) Store(ctx context.Context, key string, value []byte) error {
	file := fsm.ACMEFile{Key: key}
	var err error
	if file.Sealed, err = s.deps.Sealer.Seal("", file.SealedFor(), string(value)); err != nil {
		return fmt.Errorf("store %s: %w", key, err)
	}
	_, err = s.call(ctx, request{File: &file})
	return err
}

func (s *storage) Load(ctx context.Context, key string) ([]byte, error) {
	files, err := s.find(ctx, key)
	if err != nil {
		return nil, err
	}
	if files[0].Key != key {
		return nil, fmt.Errorf("%s is a directory: %w", key, fs.ErrNotExist)
	}
	value, err := s.deps.Sealer.Open("", files[0].SealedFor(), files[0].Sealed)
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", key, err)
	}
	return []byte(value), nil
}

func (s *storage) Delete(ctx context.Context, key string) error {
	_, err := s.call(ctx, request{File: &fsm.ACMEFile{Key: key}})
	return err
}

func (s *storage) Exists(ctx context.Context, key string) bool {
	_, err := s.find(ctx, key)
	return err == nil
}

func (s *storage) List(ctx context.Context, dir string, recursive bool) (keys []string, err error) {
	files, err := s.find(ctx, dir)
	for _, f := range files {
		key := dir
		for part := range strings.FieldsFuncSeq(strings.TrimPrefix(f.Key, dir), func(r rune) bool { return r == '/' }) {
			key = path.Join(key, part)
			if keys = append(keys, key); !recursive {
				break
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys), err
}

func (s *storage) Stat(ctx context.Context, key string) (certmagic.KeyInfo, error) {
	files, err := s.find(ctx, key)
	if err != nil {
		return certmagic.KeyInfo{}, err
	}
	return certmagic.KeyInfo{Key: key, Modified: files[0].At, IsTerminal: files[0].Key == key}, nil
}

// Lock waits for the lock, and then renews it until Unlock. If this node fails, the lock expires.
func (s *storage) Lock(ctx context.Context, name string) error {
	acquire := request{Lock: &fsm.LockACME{Name: name, Owner: rand.Text()}}
	for {
		out, err := s.call(ctx, acquire)
		if err != nil {
			return err
		}
		if !out.Locked {
			break
		}
		if !backoff.Sleep(ctx, lockPollInterval) {
			return ctx.Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return context.Canceled
	}
	renewing, stop := context.WithCancel(s.running)
	stopped := make(chan struct{})
	s.held[name] = heldLock{acquire.Lock.Owner, stop, stopped}
	s.renewals.Go(func() {
		defer close(stopped)
		for backoff.Sleep(renewing, lockRenewInterval) {
			// Unlock does not cancel this call, because the leader could still apply it after the release.
			if out, err := s.call(s.running, acquire); out.Locked || err != nil && renewing.Err() == nil {
				s.deps.Log.Warn("cannot renew an ACME lock; two nodes may order the same certificate",
					"lock", name, "error", err)
			}
		}
	})
	return nil
}

func (s *storage) Unlock(ctx context.Context, name string) error {
	s.mu.Lock()
	lock, ok := s.held[name]
	delete(s.held, name)
	s.mu.Unlock()
	if !ok {
		return fmt.Errorf("unlock %s: the lock is not held", name)
	}
	lock.stopRenewal()
	ctx, cancel := context.WithTimeout(ctx, unlockTimeout)
	defer cancel()
	select {
	case <-lock.stopped:
	case <-ctx.Done():
		return fmt.Errorf("unlock %s: wait for its renewal: %w", name, ctx.Err())
	}
	// This bypasses s.call, because a node that is stopping should release its locks too.
	release := request{Lock: &fsm.LockACME{Name: name, Owner: lock.owner, Release: true}}
	_, err := s.callLeader(ctx, release)
	return err
}
