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

// rage has random faults befall five nodes under load for MINUTES, from SEED. Unlike the
// benchmarks it fails where a promise was not kept: it is also a test.
func rage(ctx context.Context, b *bench) (err error) {
	seed := uint64(time.Now().UnixNano())
	if text := os.Getenv("SEED"); text != "" {
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			return fmt.Errorf("SEED: %w", err)
		}
	}
	config := chaos.Config{
		Dir: filepath.Join(b.dir, "chaos"), Seed: seed, Duration: time.Duration(number("MINUTES", 30)) * time.Minute, Logf: say,
		Faults: strings.Fields(os.Getenv("FAULTS")),
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("%w\nchaos failed with seed %d; repeat it with: %s", err, seed, config.Command())
		}
	}()
	say("building narwhal")
	if err := testcluster.BuildClocked(ctx, ".", b.binary()); err != nil {
		return err
	}
	network, err := testcluster.NewNetwork(ctx, 5)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, network.Close()) }()
	l, err := testcluster.Start(ctx, testcluster.Options{
		Binary: b.binary(), Dir: filepath.Join(b.dir, "nodes"), Nodes: 5, Network: network, Clocks: make([]time.Duration, 5), Disks: true,
		// Nodes are lost soon, so that faults of seconds go beyond it.
		Args: []string{"--suspect-after", "2s", "--lost-after", "6s", "--cpu", "2", "--memory", "2Gi", "--stop-grace", "1s"},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	config.Cluster = l
	report, err := chaos.Run(ctx, config)
	if err != nil {
		return errors.Join(err, leaveLogs(l))
	}
	printChaos(report)
	if !report.Passed() {
		return errors.Join(errors.New("a promise was not kept"), leaveLogs(l))
	}
	return nil
}

// printChaos prints the findings and the figures of a run.
func printChaos(report *chaos.Report) {
	for _, finding := range report.Findings {
		say("%s", finding)
	}
	say("%s", report)
	print("builds", float64(report.Builds))
	print("given_up", float64(report.GivenUp))
	print("given_up_limit", float64(report.GivenUpLimit))
	print("lost_attempts", float64(report.LostAttempts))
	print("incomplete_logs", float64(report.Incomplete))
	print("lost", float64(report.Lost))
	print("doubled", float64(report.Duplicated))
	print("broken_logs", float64(report.BrokenLogs))
	print("unreadable_logs", float64(report.Unreadable))
	print("unlinear", float64(report.NotLinearizable))
	print("diverged", float64(report.Diverged))
	print("leftovers", float64(report.Leftovers))
	print("crashed", float64(report.Crashed))
}

// leaveLogs keeps what the nodes logged.
func leaveLogs(l *testcluster.Lab) error {
	file, err := os.CreateTemp("", "narwhal-chaos-*.log")
	if err != nil {
		return err
	}
	l.Logs(file)
	say("what the nodes logged is in %s", file.Name())
	return file.Close()
}
