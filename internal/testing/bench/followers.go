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

// followers has FOLLOWERS follow one log, spread over the nodes, that gets RATE lines a
// second for SECONDS. Every tenth breaks its connection on the way, and goes on.
func followers(ctx context.Context, b *bench) error {
	many, rate, seconds := number("FOLLOWERS", 200), number("RATE", 1000), number("SECONDS", 20)
	sign := filepath.Join(b.dir, "sign")
	command := testcluster.Numbers(sign, rate*seconds, rate)
	sha, err := b.repo.Commit("busy", map[string]string{"narwhal.yml": "resources: {cpu: 50m, memory: 16Mi}\nsteps: [{command: " + strconv.Quote(command) + "}]\n"})
	if err != nil {
		return err
	}
	made, err := b.trigger(ctx, sha, "followers")
	if err != nil {
		return err
	}
	if err := b.placed(ctx, made.ID); err != nil {
		return err
	}
	before, err := b.memory("VmRSS")
	if err != nil {
		return err
	}
	say("%d followers of %d lines a second, for %d s", many, rate, seconds)
	missing, late, err := b.crowd(ctx, fsm.JobID{Build: made.ID, Seq: 1}, sign, many, rate*seconds)
	if err != nil {
		return err
	}
	peaks, err := b.memory("VmHWM")
	if err != nil {
		return err
	}
	grown := 0
	for i := range peaks {
		grown += peaks[i] - before[i]
	}
	print("missing", float64(missing))
	print("follow_p50_ms", percentile(late, 50))
	print("follow_p95_ms", percentile(late, 95))
	print("extra_rss_mb", float64(grown)/1024)
	return nil
}

// crowd follows a log of testcluster.Numbers with many at once, who are all there before its first
// line. late has every tenth line of each.
func (b *bench) crowd(ctx context.Context, job fsm.JobID, sign string, many, lines int) (missing int, late []float64, err error) {
	ready := make(chan struct{}, many)
	var mu sync.Mutex
	all, ctx := errgroup.WithContext(ctx)
	for i := range many {
		f := &testcluster.Follower{Node: b.lab.Nodes[i%len(b.lab.Nodes)], Job: job, Ready: func() { ready <- struct{}{} }}
		if i%10 == 0 {
			f.Cut = lines / 3
		}
		all.Go(func() error {
			var own []float64
			f.Late = func(ms float64) {
				if f.Lines%10 == i%10 {
					own = append(own, ms)
				}
			}
			err := f.Follow(ctx)
			mu.Lock()
			defer mu.Unlock()
			missing += lines - f.Lines
			late = append(late, own...)
			return err
		})
	}
	all.Go(func() error {
		began := time.Now()
		for range many {
			select {
			case <-ready:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		say("all follow after %s", time.Since(began).Round(time.Millisecond))
		return os.WriteFile(sign, nil, 0o600)
	})
	return missing, late, all.Wait()
}
