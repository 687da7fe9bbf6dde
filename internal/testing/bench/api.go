package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// requests measures what one node answers that has one core: builds written through the
// log by 64 clients, then pages of 50 builds read by 16 for SECONDS, and what 1,000
// (CLIENTS) that poll once a second wait. It runs no jobs.
func requests(ctx context.Context, b *bench) error {
	say("building narwhal")
	if err := testcluster.Build(ctx, ".", b.binary()); err != nil {
		return err
	}
	stop, err := b.startPinned(ctx)
	if err != nil {
		return err
	}
	q := &questions{node: b.lab.Nodes[0], seconds: time.Duration(number("SECONDS", 10)) * time.Second}
	return errors.Join(q.ask(ctx), stop())
}

// startPinned starts a node that has the first core alone: what a thread starts has
// the cores that the thread has.
func (b *bench) startPinned(ctx context.Context) (stop func() error, err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var all, first unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		return nil, fmt.Errorf("read which cores there are: %w", err)
	}
	for core := range all.Count() {
		if all.IsSet(core) {
			first.Set(core)
			break
		}
	}
	if err := unix.SchedSetaffinity(0, &first); err != nil {
		return nil, fmt.Errorf("pin to a core: %w", err)
	}
	b.lab, err = testcluster.Start(ctx, testcluster.Options{
		Binary: b.binary(), Dir: filepath.Join(b.dir, "nodes"), Nodes: 1, Args: []string{"--rate-limit", "1000000"},
	})
	if back := unix.SchedSetaffinity(0, &all); err != nil || back != nil {
		return nil, errors.Join(err, back)
	}
	return b.lab.Close, nil
}

// questions are asked of one node.
type questions struct {
	node    *testcluster.Node
	seconds time.Duration
	written atomic.Int64 // builds
}

func (q *questions) ask(ctx context.Context) error {
	c, err := q.node.Client()
	if err != nil {
		return err
	}
	if _, err := c.Drain(ctx, string(q.node.ID)); err != nil { // what is written is not to run
		return err
	}
	writes := number("N", 5000)
	say("%d builds by 64 clients", writes)
	took, err := q.many(ctx, 64, func(ctx context.Context, c *http.Client) (bool, error) {
		if q.written.Load() >= int64(writes) {
			return false, nil
		}
		return true, q.write(ctx, c)
	})
	if err != nil {
		return err
	}
	print("writes_per_s", float64(q.written.Load())/took.Seconds())
	if err := q.lists(ctx); err != nil {
		return err
	}
	return q.poll(ctx, number("CLIENTS", 1000))
}

// write has a build come in that no other is like.
func (q *questions) write(ctx context.Context, c *http.Client) error {
	n := q.written.Add(1)
	body := fmt.Sprintf(`{"repo": "bench/api", "clone_url": "https://example.org/api.git", "sha": "%040x", "message": "commit %d", "author": "bench"}`, n, n)
	_, err := q.send(ctx, c, http.MethodPost, "/api/v1/builds", body, "", http.StatusCreated)
	return err
}

// lists has 16 clients read the newest builds, while ten a second come in: an answer can
// be given again only as long as nothing has happened.
func (q *questions) lists(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changing, end := errgroup.WithContext(ctx)
	over := make(chan struct{})
	changing.Go(func() error {
		c := &http.Client{Transport: &http.Transport{}}
		defer c.CloseIdleConnections()
		for {
			select {
			case <-over:
				return nil
			case <-time.After(100 * time.Millisecond):
			}
			if err := q.write(end, c); err != nil {
				return err
			}
		}
	})
	lists, err := q.during(end, 16, func(ctx context.Context, c *http.Client) error {
		_, err := q.send(ctx, c, http.MethodGet, "/api/v1/builds", "", "", http.StatusOK)
		return err
	})
	close(over)
	if err := errors.Join(err, changing.Wait()); err != nil {
		return err
	}
	print("list_per_s", lists)
	return nil
}

// poll has clients look once a second each, on a connection of its own, at a list that
// they have already.
func (q *questions) poll(ctx context.Context, clients int) error {
	say("%d clients poll for %s", clients, q.seconds)
	var mu sync.Mutex
	var waited []float64
	before, err := residentMB(q.node.PID())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, q.seconds)
	defer cancel()
	group, polling := errgroup.WithContext(ctx)
	for i := range clients {
		group.Go(func() error {
			c := &http.Client{Transport: &http.Transport{}}
			defer c.CloseIdleConnections()
			if sleep(polling, time.Second*time.Duration(i)/time.Duration(clients)) != nil {
				return nil
			}
			tag, want := "", http.StatusOK
			for {
				began := time.Now()
				next, err := q.send(polling, c, http.MethodGet, "/api/v1/builds", "", tag, want)
				if polling.Err() != nil {
					return nil
				}
				if err != nil {
					return err
				}
				mu.Lock()
				waited = append(waited, milliseconds(time.Since(began)))
				mu.Unlock()
				tag, want = next, http.StatusNotModified
				if sleep(polling, time.Second) != nil {
					return nil
				}
			}
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	after, err := residentMB(q.node.PID())
	if err != nil {
		return err
	}
	print("poll_p95_ms", percentile(waited, 95))
	print("poll_rss_mb", after-before)
	return nil
}

// during counts how often a second clients get an answer.
func (q *questions) during(ctx context.Context, clients int, ask func(context.Context, *http.Client) error) (float64, error) {
	end := time.Now().Add(q.seconds)
	var asked atomic.Int64
	took, err := q.many(ctx, clients, func(ctx context.Context, c *http.Client) (bool, error) {
		if time.Now().After(end) {
			return false, nil
		}
		asked.Add(1)
		return true, ask(ctx, c)
	})
	return float64(asked.Load()) / took.Seconds(), err
}

// many has clients ask until there is nothing more to ask.
func (q *questions) many(ctx context.Context, clients int, ask func(context.Context, *http.Client) (bool, error)) (time.Duration, error) {
	began := time.Now()
	c := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}}
	defer c.CloseIdleConnections()
	group, ctx := errgroup.WithContext(ctx)
	for range clients {
		group.Go(func() error {
			for {
				if more, err := ask(ctx, c); err != nil || !more {
					return err
				}
			}
		})
	}
	err := group.Wait()
	return time.Since(began), err
}

// send asks for something and reads the answer to its end; tag is one of an earlier one.
func (q *questions) send(ctx context.Context, c *http.Client, method, path, body, tag string, want int) (newTag string, err error) {
	req, err := http.NewRequestWithContext(ctx, method, q.node.API+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+q.node.Token)
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	if tag != "" {
		req.Header.Set("If-None-Match", tag)
	}
	resp, err := c.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	if _, err = io.Copy(io.Discard, resp.Body); err == nil && resp.StatusCode != want {
		err = fmt.Errorf("%s %s: %s, want %d", method, path, resp.Status, want)
	}
	return resp.Header.Get("ETag"), err
}
