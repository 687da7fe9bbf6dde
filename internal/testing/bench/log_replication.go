package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"
)

// logCopies measures the throughput cost of log replication. It alternates rounds of N builds between a cluster that
// replicates and seals its logs and a cluster that does not. Before that, it measures the wait for a large log.
func logCopies(ctx context.Context, replicated *bench) (err error) {
	n, rounds := envInt("N", 300), envInt("ROUNDS", 5)
	if _, err := replicated.repo.Commit("first", smallProject("seq 100", "")); err != nil {
		return err
	}
	shas, err := replicated.repo.Commits(n + 1)
	if err != nil {
		return err
	}
	unreplicated := &bench{repo: replicated.repo, dir: replicated.dir}
	stop, err := unreplicated.start(ctx, "without", "process", []string{"--copy-logs=false"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if err := largeLogWait(ctx, replicated, unreplicated, rounds); err != nil {
		return err
	}

	var cost []float64
	for round := range rounds {
		rate := make(map[*bench]float64)
		order := []*bench{replicated, unreplicated}
		if round%2 == 1 {
			order = []*bench{unreplicated, replicated}
		}
		for _, b := range order {
			if err := b.warmUp(ctx, shas[0]); round == 0 && err != nil {
				return err
			}
			if rate[b], err = b.measureThroughput(ctx, shas[1:], fmt.Sprintf("copies-%d", round)); err != nil {
				return err
			}
		}
		cost = append(cost, 100*(1-rate[replicated]/rate[unreplicated]))
		logf("round %d: %.1f builds/s with copies, %.1f without", round+1, rate[replicated], rate[unreplicated])
	}
	printMetric("cost_pct", percentile(cost, 50))
	printMetric("cost_min_pct", percentile(cost, 0))
	printMetric("cost_max_pct", percentile(cost, 100))
	return nil
}

// largeLogWait measures the time from the end of a step that prints 50 (MB) MB to the job's result, on both clusters.
func largeLogWait(ctx context.Context, replicated, unreplicated *bench, rounds int) error {
	size, source := envInt("MB", 50)*1e6, filepath.Join(replicated.dir, "output")
	if err := writeSourceTree(source, 100, size/100); err != nil {
		return err
	}
	command := fmt.Sprintf("cat %s/*/*/* | paste -d ' ' - -", source) // lines of about 100 bytes

	s := samples{}
	for round := range rounds {
		for key, b := range map[string]*bench{"large_wait_ms": replicated, "large_wait_alone_ms": unreplicated} {
			done, err := b.build(ctx, fmt.Sprintf("steps: [{command: %q}]\n", command), fmt.Sprint(key, round))
			if err != nil {
				return err
			}
			job := done.Jobs[len(done.Jobs)-1]
			a := job.Attempts[0]
			if a.LogOneCopy || a.LogBytes < int64(size)*9/10 {
				return fmt.Errorf("job %s has a log of %d bytes; one copy: %t", job.ID, a.LogBytes, a.LogOneCopy)
			}

			s.add(key, job.EndedAt.Sub(a.Steps[0].EndedAt))
			time.Sleep(time.Second) // sealing starts within that time
			if err := b.waitQuiet(ctx); err != nil {
				return err
			}
		}
	}
	s.print("large_wait_ms", "large_wait_alone_ms")
	return nil
}
