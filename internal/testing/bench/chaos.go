package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/testing/chaos"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// runChaos injects random faults into five nodes under load for MINUTES, using SEED. Unlike the benchmarks it is
// also a test: it fails if a guarantee is violated.
func runChaos(ctx context.Context, b *bench) (err error) {
	seed := uint64(time.Now().UnixNano())
	if text := os.Getenv("SEED"); text != "" {
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			return fmt.Errorf("SEED: %w", err)
		}
	}
	config := chaos.Config{
		Dir: filepath.Join(b.dir, "chaos"), Seed: seed, Duration: time.Duration(envInt("MINUTES", 30)) * time.Minute, Logf: logf,
		Faults: strings.Fields(os.Getenv("FAULTS")),
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("%w\nchaos failed with seed %d; repeat it with: %s", err, seed, config.Command())
		}
	}()
	logf("building narwhal")
	if err := testcluster.BuildWithClock(ctx, ".", b.binary()); err != nil {
		return err
	}
	network, err := testcluster.NewNetwork(ctx, 5)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, network.Close()) }()
	cluster, err := testcluster.Start(ctx, testcluster.Options{
		Binary: b.binary(), Dir: filepath.Join(b.dir, "nodes"), Nodes: 5, Network: network,
		Clocks: make([]time.Duration, 5), Disks: true,
		// A short --lost-after lets faults of a few seconds cause node loss.
		Args: []string{"--suspect-after", "2s", "--lost-after", "6s", "--cpu", "2", "--memory", "2Gi", "--stop-grace", "1s"},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	config.Cluster = cluster
	report, err := chaos.Run(ctx, config)
	if err != nil {
		return errors.Join(err, saveNodeLogs(cluster))
	}
	printChaos(report)
	if !report.Passed() {
		return errors.Join(errors.New("a guarantee was violated"), saveNodeLogs(cluster))
	}
	return nil
}

// printChaos prints the findings and the figures of a run.
func printChaos(report *chaos.Report) {
	for _, finding := range report.Findings {
		logf("%s", finding)
	}
	logf("%s", report)
	printMetric("builds", float64(report.Builds))
	printMetric("given_up", float64(report.GivenUp))
	printMetric("given_up_limit", float64(report.GivenUpLimit))
	printMetric("lost_attempts", float64(report.LostAttempts))
	printMetric("incomplete_logs", float64(report.Incomplete))
	printMetric("lost", float64(report.Lost))
	printMetric("doubled", float64(report.Duplicated))
	printMetric("broken_logs", float64(report.BrokenLogs))
	printMetric("unreadable_logs", float64(report.Unreadable))
	printMetric("unlinear", float64(report.NotLinearizable))
	printMetric("diverged", float64(report.Diverged))
	printMetric("leftovers", float64(report.Leftovers))
	printMetric("crashed", float64(report.Crashed))
}

// saveNodeLogs writes the nodes' logs to a temporary file.
func saveNodeLogs(cluster *testcluster.Cluster) error {
	file, err := os.CreateTemp("", "narwhal-chaos-*.log")
	if err != nil {
		return err
	}
	cluster.WriteLogs(file)
	logf("saved the node logs to %s", file.Name())
	return file.Close()
}
