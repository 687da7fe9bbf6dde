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

	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const raisedRateLimit = "1000000"

// apiLoad measures the API of one node that is pinned to one core and runs no jobs. The environment variables N,
// SECONDS and CLIENTS set the load. First, 64 clients create N builds. Then 16 clients list pages of 50 builds for
// SECONDS seconds. Finally, apiLoad measures the latency for CLIENTS clients that each poll once a second.
//
// All clients share one token. The node's --rate-limit is raised, because the default allows a token only 1,000
// requests a second.
func apiLoad(ctx context.Context, b *bench) error {
	logf("building narwhal")
	if err := testcluster.Build(ctx, ".", b.binary()); err != nil {
		return err
	}
	logf("starting a node with --rate-limit %s; the default is 1000 requests a second for each token", raisedRateLimit)
	stop, err := b.startPinned(ctx)
	if err != nil {
		return err
	}
	a := &apiBench{node: b.cluster.Nodes[0], duration: time.Duration(envInt("SECONDS", 10)) * time.Second}
	return errors.Join(a.run(ctx), stop())
}

// startPinned starts a node that can use only the first core. A child process inherits the CPU affinity of the
// thread that starts it.
func (b *bench) startPinned(ctx context.Context) (stop func() error, err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var all, first unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		return nil, fmt.Errorf("read the CPU affinity: %w", err)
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
	b.cluster, err = testcluster.Start(ctx, testcluster.Options{
		Binary: b.binary(), Dir: filepath.Join(b.dir, "nodes"), Nodes: 1, Args: []string{"--rate-limit", raisedRateLimit},
	})
	if restoreErr := unix.SchedSetaffinity(0, &all); err != nil || restoreErr != nil {
		return nil, errors.Join(err, restoreErr)
	}
	return b.cluster.Close, nil
}

// apiBench sends API requests to one node.
type apiBench struct {
	node     *testcluster.Node
	duration time.Duration
	created  atomic.Int64 // number of builds
}

func (a *apiBench) run(ctx context.Context) error {
	c, err := a.node.Client()
	if err != nil {
		return err
	}
	if _, err := c.Drain(ctx, string(a.node.ID)); err != nil { // so that the builds do not run
		return err
	}
	writes := envInt("N", 5000)
	logf("creating %d builds from 64 clients", writes)
	took, err := a.runClients(ctx, 64, func(ctx context.Context, c *http.Client) (bool, error) {
		if a.created.Load() >= int64(writes) {
			return false, nil
		}
		return true, a.createBuild(ctx, c)
	})
	if err != nil {
		return err
	}
	printMetric("writes_per_s", float64(a.created.Load())/took.Seconds())
	if err := a.measureLists(ctx); err != nil {
		return err
	}
	return a.measurePolling(ctx, envInt("CLIENTS", 1000))
}

// createBuild creates a build of a unique commit.
func (a *apiBench) createBuild(ctx context.Context, c *http.Client) error {
	n := a.created.Add(1)
	body := fmt.Sprintf(`{"repo": "bench/api", "clone_url": "https://example.org/api.git", "sha": "%040x", "message": "commit %d", "author": "bench"}`, n, n)
	_, err := a.send(ctx, c, http.MethodPost, "/api/v1/builds", body, "", http.StatusCreated)
	return err
}

// measureLists measures the rate at which 16 clients can list the latest builds. It also creates ten builds a
// second, because the server caches a response until the state changes.
func (a *apiBench) measureLists(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	writer, groupCtx := errgroup.WithContext(ctx)
	done := make(chan struct{})
	writer.Go(func() error {
		c := &http.Client{Transport: &http.Transport{}}
		defer c.CloseIdleConnections()
		for {
			select {
			case <-done:
				return nil
			case <-time.After(100 * time.Millisecond):
			}
			if err := a.createBuild(groupCtx, c); err != nil {
				return err
			}
		}
	})
	lists, err := a.measureRate(groupCtx, 16, func(ctx context.Context, c *http.Client) error {
		_, err := a.send(ctx, c, http.MethodGet, "/api/v1/builds", "", "", http.StatusOK)
		return err
	})
	close(done)
	if err := errors.Join(err, writer.Wait()); err != nil {
		return err
	}
	printMetric("list_per_s", lists)
	return nil
}

// measurePolling measures clients that each poll an unchanged list once a second, on their own connection and with
// an ETag.
func (a *apiBench) measurePolling(ctx context.Context, clients int) error {
	logf("polling from %d clients for %s", clients, a.duration)
	var mu sync.Mutex
	var latencies []float64
	before, err := residentMB(a.node.PID())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, a.duration)
	defer cancel()
	group, pollCtx := errgroup.WithContext(ctx)
	for i := range clients {
		group.Go(func() error {
			c := &http.Client{Transport: &http.Transport{}}
			defer c.CloseIdleConnections()
			if !backoff.Sleep(pollCtx, time.Second*time.Duration(i)/time.Duration(clients)) {
				return nil
			}
			etag, want := "", http.StatusOK
			for {
				start := time.Now()
				next, err := a.send(pollCtx, c, http.MethodGet, "/api/v1/builds", "", etag, want)
				if pollCtx.Err() != nil {
					return nil
				}
				if err != nil {
					return err
				}
				mu.Lock()
				latencies = append(latencies, milliseconds(time.Since(start)))
				mu.Unlock()
				etag, want = next, http.StatusNotModified
				if !backoff.Sleep(pollCtx, time.Second) {
					return nil
				}
			}
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	after, err := residentMB(a.node.PID())
	if err != nil {
		return err
	}
	printMetric("poll_p95_ms", percentile(latencies, 95))
	printMetric("poll_rss_mb", after-before)
	return nil
}

// measureRate runs concurrent clients for the configured duration, and returns the number of requests per second.
func (a *apiBench) measureRate(ctx context.Context, clients int, request func(context.Context, *http.Client) error) (float64, error) {
	end := time.Now().Add(a.duration)
	var count atomic.Int64
	took, err := a.runClients(ctx, clients, func(ctx context.Context, c *http.Client) (bool, error) {
		if time.Now().After(end) {
			return false, nil
		}
		count.Add(1)
		return true, request(ctx, c)
	})
	return float64(count.Load()) / took.Seconds(), err
}

// runClients calls request from concurrent clients until it returns false. It returns the elapsed time.
func (a *apiBench) runClients(ctx context.Context, clients int, request func(context.Context, *http.Client) (bool, error)) (time.Duration, error) {
	start := time.Now()
	c := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}}
	defer c.CloseIdleConnections()
	group, ctx := errgroup.WithContext(ctx)
	for range clients {
		group.Go(func() error {
			for {
				if more, err := request(ctx, c); err != nil || !more {
					return err
				}
			}
		})
	}
	err := group.Wait()
	return time.Since(start), err
}

// send sends a request and reads the whole response. If etag is not empty, the request is conditional.
func (a *apiBench) send(ctx context.Context, c *http.Client, method, path, body, etag string, want int) (newETag string, err error) {
	req, err := http.NewRequestWithContext(ctx, method, a.node.API+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+a.node.Token)
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	if etag != "" {
		req.Header.Set("If-None-Match", etag)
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
