package main

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// followers measures FOLLOWERS clients, spread over the nodes, that follow one log. The log grows by RATE lines a
// second for SECONDS. Every tenth client disconnects once and resumes.
func followers(ctx context.Context, b *bench) error {
	count, rate, seconds := envInt("FOLLOWERS", 200), envInt("RATE", 1000), envInt("SECONDS", 20)
	startFile := filepath.Join(b.dir, "sign")
	command := testcluster.NumberedLinesScript(startFile, rate*seconds, rate)
	sha, err := b.repo.Commit("busy", map[string]string{
		"narwhal.yml": "resources: {cpu: 50m, memory: 16Mi}\nsteps: [{command: " + strconv.Quote(command) + "}]\n",
	})
	if err != nil {
		return err
	}
	build, err := b.trigger(ctx, sha, "followers")
	if err != nil {
		return err
	}
	if err := b.waitRunning(ctx, build.ID); err != nil {
		return err
	}
	before, err := b.memory("VmRSS")
	if err != nil {
		return err
	}
	logf("%d clients follow a log of %d lines a second for %d s", count, rate, seconds)
	missing, latencies, err := b.followAll(ctx, fsm.JobID{Build: build.ID, Seq: 1}, startFile, count, rate*seconds)
	if err != nil {
		return err
	}
	peaks, err := b.memory("VmHWM")
	if err != nil {
		return err
	}
	growth := 0
	for i := range peaks {
		growth += peaks[i] - before[i]
	}
	printMetric("missing", float64(missing))
	printMetric("follow_p50_ms", percentile(latencies, 50))
	printMetric("follow_p95_ms", percentile(latencies, 95))
	printMetric("extra_rss_mb", float64(growth)/1024)
	return nil
}

// followAll follows the log of a testcluster.NumberedLinesScript from count clients. The script starts printing when
// all of them are connected. The returned latencies sample every tenth line of each client.
func (b *bench) followAll(ctx context.Context, job fsm.JobID, startFile string, count, lines int) (missing int, latencies []float64, err error) {
	ready := make(chan struct{}, count)
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	for i := range count {
		f := &testcluster.LogFollower{Node: b.cluster.Nodes[i%len(b.cluster.Nodes)], Job: job,
			OnReady: func() { ready <- struct{}{} }}
		if i%10 == 0 {
			f.DisconnectAfter = lines / 3
		}
		group.Go(func() error {
			var samples []float64
			f.OnLine = func(ms float64) {
				if f.Lines%10 == i%10 {
					samples = append(samples, ms)
				}
			}
			err := f.Follow(ctx)
			mu.Lock()
			defer mu.Unlock()
			missing += lines - f.Lines
			latencies = append(latencies, samples...)
			return err
		})
	}
	group.Go(func() error {
		start := time.Now()
		for range count {
			select {
			case <-ready:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		logf("all clients connected after %s", time.Since(start).Round(time.Millisecond))
		return os.WriteFile(startFile, nil, 0o600)
	})
	return missing, latencies, group.Wait()
}
