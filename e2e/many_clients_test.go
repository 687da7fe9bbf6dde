package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestManyClients has 200 browsers follow one busy log across all nodes, while 1,000 clients poll its build once a
// second. Every browser must get every line, and every client must see the build pass. For timings, run `make bench`
// with BENCH=followers or BENCH=api.
func TestManyClients(t *testing.T) {
	t.Parallel()
	const browsers, clients, lines = 200, 1000, 4000
	tc := cluster(t, testcluster.Options{Args: []string{"--rate-limit", "1000000"}})
	c, r := anyNode(t, tc), repository(t)
	gate := filepath.Join(t.TempDir(), "sign")
	created := trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: "+strconv.Quote(testcluster.NumberedLinesScript(gate,
		lines, 1000))+"}]\n"))
	id := awaitRunning(t, c, created.ID, "build").ID

	all, ctx := errgroup.WithContext(deadline(t, 2*waitTimeout))
	ready := make(chan struct{}, browsers)
	for i := range browsers {
		f := &testcluster.LogFollower{
			Node: tc.Nodes[i%len(tc.Nodes)], Job: id, OnReady: func() { ready <- struct{}{} }, OnLine: func(float64) {},
		}
		if i%10 == 0 {
			f.DisconnectAfter = lines / 2
		}
		all.Go(func() error {
			err := f.Follow(ctx)
			if err == nil && f.Lines != lines {
				err = fmt.Errorf("a browser at %s got %d lines, want %d", f.Node.Name, f.Lines, lines)
			}
			return err
		})
	}
	for i := range clients {
		all.Go(func() error {
			select { // spread the clients over one second
			case <-time.After(time.Second * time.Duration(i) / clients):
			case <-ctx.Done():
				return ctx.Err()
			}
			return pollBuild(ctx, tc.Nodes[i%len(tc.Nodes)], created.ID)
		})
	}
	all.Go(func() error {
		for range browsers {
			select {
			case <-ready:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return os.WriteFile(gate, nil, 0o600)
	})
	must(t, all.Wait())
}

// pollBuild polls a node once a second, on its own connection, until the build has passed.
func pollBuild(ctx context.Context, n *testcluster.Node, id fsm.BuildID) error {
	c := &http.Client{Transport: &http.Transport{}}
	defer c.CloseIdleConnections()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for etag := ""; ; {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("%s/api/v1/builds/%d", n.API, id), nil)
		if err != nil {
			return err
		}
		req.Header.Set("Authorization", "Bearer "+n.Token)
		req.Header.Set("If-None-Match", etag)
		resp, err := c.Do(req)
		if err != nil {
			return err
		}
		var b api.Build
		if resp.StatusCode == http.StatusOK {
			err = json.NewDecoder(resp.Body).Decode(&b)
			etag = resp.Header.Get("ETag")
		} else if resp.StatusCode != http.StatusNotModified {
			err = fmt.Errorf("poll at %s: status %s", n.Name, resp.Status)
		}
		_ = resp.Body.Close()
		switch {
		case err != nil:
			return err
		case b.Status == fsm.Passed:
			return nil
		case b.Status.Terminal():
			return fmt.Errorf("build %d is %s: %s", id, b.Status, b.Reason)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
