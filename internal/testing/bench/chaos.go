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
	"github.com/codepr/narwhal/internal/testing/rabbittest"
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
	// A short --lost-after lets faults of a few seconds cause node loss.
	opts := testcluster.Options{
		Binary: b.binary(), Dir: filepath.Join(b.dir, "nodes"), Nodes: 5, HistoryWindow: chaos.HistoryWindow,
		Args: []string{
			"--suspect-after", "2s", "--lost-after", "6s", "--repair-after", "15s", "--cpu", "2", "--memory", "2Gi",
			"--stop-grace", "1s",
		},
	}

	if config.Git, err = testcluster.NewBreakableGit(filepath.Join(b.dir, "git")); err != nil {
		return err
	}
	opts.Env = []string{config.Git.Env()}

	prepare := prepareHosts
	if os.Getenv("SERVICES") != "" {
		prepare = prepareServices
	}
	logf("building narwhal")
	cleanup, err := prepare(ctx, &opts, &config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cleanup()) }()
	cluster, err := testcluster.Start(ctx, opts)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()

	if config.Pool != nil {
		stop := config.Pool.Serve(ctx, cluster)
		defer func() { err = errors.Join(err, stop()) }()
	}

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

// prepareHosts gives each node its own network namespace, clock and disk, and adds a pool.
func prepareHosts(ctx context.Context, opts *testcluster.Options, config *chaos.Config) (cleanup func() error, err error) {
	if err := testcluster.BuildWithClock(ctx, ".", opts.Binary); err != nil {
		return nil, err
	}

	poolDir := filepath.Join(filepath.Dir(opts.Dir), "pool")
	if config.Pool, err = testcluster.NewPool(poolDir, chaos.MinMachines, chaos.MaxMachines); err != nil {
		return nil, err
	}
	opts.Args = append(opts.Args, "--pools-file", config.Pool.File)

	if opts.Network, err = testcluster.NewNetwork(ctx, opts.Nodes); err != nil {
		return nil, err
	}
	opts.Clocks, opts.Disks = make([]time.Duration, opts.Nodes), true
	return opts.Network.Close, nil
}

// prepareServices starts a Docker engine and a RabbitMQ broker that all nodes share.
func prepareServices(ctx context.Context, opts *testcluster.Options, config *chaos.Config) (cleanup func() error, err error) {
	if err := testcluster.Build(ctx, ".", opts.Binary); err != nil {
		return nil, err
	}
	broker, err := rabbittest.New(filepath.Join(filepath.Dir(opts.Dir), "broker"))
	if err != nil {
		return nil, err
	}
	engine, err := testcluster.StartEngine(ctx, []string{chaos.Image})
	if err != nil {
		return nil, err
	}

	proxy, err := testcluster.NewBreakableEngine(filepath.Join(filepath.Dir(opts.Dir), "engine"), engine.Socket())
	if err != nil {
		return nil, errors.Join(err, engine.Close())
	}

	cleanup = func() error {
		proxy.Close()
		_, err := broker.Run("kill")
		return errors.Join(err, engine.Close())
	}
	url, err := broker.Run("start")
	if err != nil {
		return nil, errors.Join(err, cleanup())
	}
	config.Services = &chaos.Services{Engine: engine, Proxy: proxy, Broker: broker}
	opts.Executor = "docker"
	opts.Args = append(opts.Args, "--docker-socket", proxy.Socket, "--default-image", chaos.Image, "--amqp", url,
		"--job-firewall=false", // the containers are in the engine's network namespace
		"--catch-up=false",     // it would hide a commit that the broker lost
	)
	return cleanup, nil
}

// printChaos prints the findings and the figures of a run.
func printChaos(report *chaos.Report) {
	for _, finding := range report.Findings {
		logf("%s", finding)
	}
	logf("%s", report)
	if missing := report.NotExercised(); len(missing) > 0 {
		logf("this run did not check: %s", strings.Join(missing, ", "))
	}
	printMetric("builds", float64(report.Builds))
	printMetric("given_up", float64(report.GivenUp))
	printMetric("given_up_limit", float64(report.GivenUpLimit))
	printMetric("lost_attempts", float64(report.LostAttempts))
	printMetric("incomplete_logs", float64(report.Incomplete))
	printMetric("announced_log_losses", float64(report.AnnouncedLogLosses))
	printMetric("restored_checkpoints", float64(report.RestoredCheckpoints))
	printMetric("unavailable_checkpoints", float64(report.UnavailableCheckpoints))
	printMetric("reused_results", float64(report.Reused))
	printMetric("pushed_trees", float64(report.Pushed))
	printMetric("worker_attempts", float64(report.OnWorkers))
	printMetric("pool_attempts", float64(report.OnMachines))
	printMetric("archived_builds", float64(report.Archived))
	printMetric("compacted_segments", float64(report.Compacted))
	printMetric("lost", float64(report.Lost))
	printMetric("doubled", float64(report.Duplicated))
	printMetric("broken_logs", float64(report.BrokenLogs))
	printMetric("unreadable_logs", float64(report.Unreadable))
	printMetric("artifacts", float64(report.Artifacts))
	printMetric("broken_artifacts", float64(report.BrokenArtifacts))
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
