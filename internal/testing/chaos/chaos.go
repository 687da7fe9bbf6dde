// Package chaos runs a cluster of real processes under load while it injects random process, network, clock and disk
// faults. It then checks the clients' history, the steps' own records and the nodes' state for these guarantees:
//
//   - Every accepted build finishes exactly once, with the expected result.
//   - No attempt runs twice.
//   - Logs are complete and in order.
//   - All voters have the same state.
//   - Finished attempts leave no processes or files.
//
// Invariant: the seed determines the sequence of faults. It does not determine the affected nodes, because they
// depend on which node is the leader.
//
// Start reading at Run.
package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// Config describes a chaos run.
type Config struct {
	Cluster  *testcluster.Cluster // must have a Network, Clocks and Disks
	Dir      string               // an empty directory for the repository and the ledger
	Seed     uint64               // seeds the faults and the load
	Duration time.Duration        // how long faults are injected
	Faults   []string             // the kinds of fault to inject; all if empty
	Logf     func(format string, args ...any)
}

// Command returns the command that repeats the faults and the load of this configuration.
func (c Config) Command() string {
	command := fmt.Sprintf("make chaos SEED=%d MINUTES=%d", c.Seed, c.Duration/time.Minute)
	if len(c.Faults) > 0 {
		command += fmt.Sprintf(" FAULTS=%q", strings.Join(c.Faults, " "))
	}
	return command
}

// drainTimeout limits the time for all builds to finish after the last fault. cleanupTimeout limits the time for
// their processes and files to be removed.
const (
	drainTimeout   = 10 * time.Minute
	cleanupTimeout = 3 * time.Minute
)

// Report is the result of a run. The first group of fields describes the run; the counts in
// the second group are violations and must be 0.
type Report struct {
	Builds       int            // accepted builds
	Canceled     int            // builds canceled on request
	GivenUp      int            // builds that errored after node loss: quarantined, or on_node_loss: fail
	GivenUpLimit int            // the highest GivenUp that the faults explain; exceeding it counts as Lost
	LostAttempts int            // attempts lost with their node, whose logs were checked
	Incomplete   int            // logs of lost attempts that lack output, each explained by a fault
	Faults       map[string]int // by kind

	Lost            int // builds that did not finish, or finished with a wrong result
	Duplicated      int // unrequested builds, jobs with two results, attempts that ran twice
	BrokenLogs      int // logs that are incomplete or out of order
	Unreadable      int // logs of lost attempts that could not be read
	NotLinearizable int // builds whose client history is not linearizable
	Diverged        int // voters whose state differs from the leader's
	Leftovers       int // processes and files of finished attempts
	Crashed         int // narwhal processes that exited unexpectedly

	Findings []string // descriptions of the violations
}

// Passed reports whether the run had no violations.
func (r *Report) Passed() bool {
	return r.Lost+r.Duplicated+r.BrokenLogs+r.Unreadable+r.NotLinearizable+r.Diverged+r.Leftovers+r.Crashed == 0
}

// addFinding increments count and records a description of the violation.
func (r *Report) addFinding(count *int, format string, args ...any) {
	*count++
	r.Findings = append(r.Findings, fmt.Sprintf(format, args...))
}

// String summarizes the run, including the number of faults of each kind.
func (r *Report) String() string {
	text := ""
	for _, kind := range slices.Sorted(maps.Keys(r.Faults)) {
		text += fmt.Sprintf(", %s %d", kind, r.Faults[kind])
	}
	return fmt.Sprintf("builds %d, canceled %d, given up %d (limit %d); lost attempts %d, incomplete logs %d, unreadable logs %d%s",
		r.Builds, r.Canceled, r.GivenUp, r.GivenUpLimit, r.LostAttempts, r.Incomplete, r.Unreadable, text)
}

// Run injects faults, waits until all builds have finished, and checks the guarantees. It returns an error only if
// the run could not be completed; violations are in the report.
func Run(ctx context.Context, config Config) (*Report, error) {
	for _, kind := range config.Faults {
		if !slices.ContainsFunc(faults, func(f fault) bool { return f.kind == kind }) {
			return nil, fmt.Errorf("unknown fault %q: want a space-separated list of: %s", kind, faultKinds())
		}
	}
	r := &Report{}
	if err := run(ctx, config, r); err != nil {
		return nil, fmt.Errorf("chaos with seed %d: %w", config.Seed, err)
	}
	return r, nil
}

func run(ctx context.Context, config Config, r *Report) error {
	load, err := newLoad(config)
	if err != nil {
		return err
	}
	config.Logf("seed %d: injecting faults for %s", config.Seed, config.Duration)
	faultCtx, stop := context.WithTimeout(ctx, config.Duration)
	defer stop()
	group, groupCtx := errgroup.WithContext(faultCtx)
	sendCtx, stopSending := context.WithCancel(ctx) // outlives the faults, so that pending requests are retried
	defer stopSending()
	group.Go(func() error { return load.run(groupCtx, sendCtx) })
	injector := newInjector(config)
	var faultErr error
	group.Go(func() error {
		if faultErr = injector.run(groupCtx); faultErr != nil {
			stopSending() // the fault was not undone, so the cluster may never respond
		}
		return faultErr
	})
	if err = group.Wait(); faultErr != nil {
		return faultErr
	}
	if err != nil || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	r.Faults = injector.counts

	drainCtx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	config.Logf("injected %d faults and requested %d builds; waiting for the builds to finish", injector.total(), load.count())
	if err := injector.healAll(drainCtx); err != nil {
		return err
	}
	if err := load.finish(drainCtx); err != nil {
		return err
	}
	config.Logf("checking the results")
	return newChecker(config, load, injector.timeline, r).checkAll(ctx) // no timeout: reading thousands of logs is slow
}
