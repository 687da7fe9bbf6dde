package views

// This file has both ends of the connection between a node and its mounter. Each message is a line of JSON.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sync/semaphore"
)

// maxUnpacks limits the archives that a mounter unpacks at once. Each can take a core and 1 GiB of memory.
const maxUnpacks = 4

var errMounterExited = errors.New("the node's mounter has exited")

// command is a request to the mounter. Its paths are relative to the data directory. Without a request, it is a probe.
type command struct {
	N      int            `json:"n"`
	Unpack *unpackRequest `json:"unpack,omitempty"`
	Mount  *mountRequest  `json:"mount,omitempty"`
	Remove string         `json:"remove,omitempty"`
}

type reply struct {
	N      int    `json:"n"`
	Record record `json:"record,omitzero"`
	Error  string `json:"error,omitempty"`
}

// Serve is the mounter. It returns when in ends, so it does not outlive its node.
func Serve(ctx context.Context, dataDir string, in io.Reader, out io.Writer) error {
	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var mu sync.Mutex // guards out
	unpacks := semaphore.NewWeighted(maxUnpacks)
	for commands := json.NewDecoder(in); ; {
		var c command
		if err := commands.Decode(&c); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read a command: %w", err)
		}

		serving.Go(func() {
			rec, err := c.run(ctx, dataDir, unpacks)
			r := reply{N: c.N, Record: rec}
			if err != nil {
				r.Error = err.Error()
			}

			mu.Lock()
			defer mu.Unlock()
			_ = json.NewEncoder(out).Encode(r) // it fails if the node has exited
		})
	}
}

func (c command) run(ctx context.Context, dataDir string, unpacks *semaphore.Weighted) (record, error) {
	switch {
	case c.Mount != nil:
		return record{}, mountView(dataDir, *c.Mount)
	case c.Remove != "":
		return record{}, os.RemoveAll(filepath.Join(dataDir, c.Remove))
	case c.Unpack == nil:
		return record{}, probe(dataDir)
	}

	if err := unpacks.Acquire(ctx, 1); err != nil {
		return record{}, err
	}
	defer unpacks.Release(1)

	r := *c.Unpack
	r.Archive = filepath.Join(dataDir, r.Archive)
	r.Dir = filepath.Join(dataDir, r.Dir)
	return createTree(ctx, r)
}

// mounter is the node's connection to a running mounter.
type mounter struct {
	conn   io.ReadWriteCloser
	exited chan struct{}

	writing sync.Mutex

	mu      sync.Mutex
	sent    int
	waiting map[int]chan reply
}

// readReplies returns when the connection ends.
func (m *mounter) readReplies() {
	defer close(m.exited)
	defer m.conn.Close()

	for replies := json.NewDecoder(m.conn); ; {
		var r reply
		if replies.Decode(&r) != nil {
			return
		}

		m.mu.Lock()
		if waiter := m.waiting[r.N]; waiter != nil {
			waiter <- r
			delete(m.waiting, r.N)
		}
		m.mu.Unlock()
	}
}

func (m *mounter) hasExited() bool {
	select {
	case <-m.exited:
		return true
	default:
		return false
	}
}

// call waits for the reply to a command. The command continues if ctx ends.
func (m *mounter) call(ctx context.Context, c command) (record, error) {
	waiter := make(chan reply, 1)
	m.mu.Lock()
	m.sent++
	c.N = m.sent
	m.waiting[c.N] = waiter
	m.mu.Unlock()

	m.writing.Lock()
	err := json.NewEncoder(m.conn).Encode(c)
	m.writing.Unlock()
	if err != nil {
		return record{}, errMounterExited
	}

	select {
	case <-ctx.Done():
		return record{}, ctx.Err()
	case <-m.exited:
		return record{}, errMounterExited
	case r := <-waiter:
		if r.Error != "" {
			return record{}, errors.New(r.Error)
		}
		return r.Record, nil
	}
}
