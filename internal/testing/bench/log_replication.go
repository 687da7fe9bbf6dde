package main

import (
	"context"
	"errors"
	"fmt"
)

// logCopies measures the throughput cost of log replication. It alternates rounds of N builds between a cluster that
// replicates and seals its logs and a cluster that does not.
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
