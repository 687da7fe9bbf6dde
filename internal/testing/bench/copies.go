package main

import (
	"context"
	"errors"
	"fmt"
)

// logCopies measures the throughput cost of log replication. It alternates rounds of N builds between a cluster that
// replicates and seals its logs and a cluster that does not.
func logCopies(ctx context.Context, with *bench) (err error) {
	n, rounds := envInt("N", 300), envInt("ROUNDS", 5)
	if _, err := with.repo.Commit("first", smallProject("seq 100", "")); err != nil {
		return err
	}
	shas, err := with.repo.Commits(n + 1)
	if err != nil {
		return err
	}
	without := &bench{repo: with.repo, dir: with.dir}
	stop, err := without.start(ctx, "without", "process", []string{"--copy-logs=false"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	var cost []float64
	for round := range rounds {
		rate := make(map[*bench]float64)
		order := []*bench{with, without}
		if round%2 == 1 {
			order = []*bench{without, with}
		}
		for _, b := range order {
			if err := b.warm(ctx, shas[0]); round == 0 && err != nil {
				return err
			}
			if rate[b], err = b.measureThroughput(ctx, shas[1:], fmt.Sprintf("copies-%d", round)); err != nil {
				return err
			}
		}
		cost = append(cost, 100*(1-rate[with]/rate[without]))
		logf("round %d: %.1f builds/s with copies, %.1f without", round+1, rate[with], rate[without])
	}
	printMetric("cost_pct", percentile(cost, 50))
	printMetric("cost_min_pct", percentile(cost, 0))
	printMetric("cost_max_pct", percentile(cost, 100))
	return nil
}
