// Package chaos runs a cluster of real processes under load while it injects random process, network, clock and disk
// faults, removes workers, and performs an operator's actions between them. It then checks the clients' history, the steps'
// own records and the nodes' state for these guarantees:
//
//   - Every accepted build finishes exactly once, with the expected result.
//   - No attempt runs twice.
//   - Logs are complete and in order, and artifacts are intact.
//   - Checkpoints, reused results, pushed trees and archived builds have the right contents.
//   - All voters have the same state.
//   - Finished attempts leave no processes or files.
//   - The pool replaces its lost and broken machines.
//
// Invariant: the seed determines the sequence of faults. It does not determine the affected nodes, because they
// depend on which node is the leader.
//
// Start reading at Run.
package chaos

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// Config describes a chaos run.
type Config struct {
	Cluster  *testcluster.Cluster      // must have a Network, Clocks and Disks, unless Services is set
	Services *Services                 // if set, jobs run in Docker and commits arrive through RabbitMQ
	Git      *testcluster.BreakableGit // the git of all nodes and workers
	Pool     *testcluster.Pool         // serves Cluster; nil if Services is set
	Dir      string                    // an empty directory for the repository and the ledger
	Seed     uint64                    // seeds the faults and the load
	Duration time.Duration             // how long faults are injected
	Faults   []string                  // the kinds of fault and action; all if empty
	Logf     func(format string, args ...any)
}

// Command returns the command that repeats the faults and the load of this configuration.
func (c Config) Command() string {
	command := fmt.Sprintf("make chaos SEED=%d MINUTES=%d", c.Seed, c.Duration/time.Minute)
	if c.Services != nil {
		command += " SERVICES=1"
	}
	if len(c.Faults) > 0 {
		command += fmt.Sprintf(" FAULTS=%q", strings.Join(c.Faults, " "))
	}
	return command
}

// selects reports whether the run includes a kind of fault or action.
func (c Config) selects(kind string) bool {
	return len(c.Faults) == 0 || slices.Contains(c.Faults, kind)
}

// availableFaults returns the faults that the cluster supports.
func (c Config) availableFaults() []fault {
	unavailable := needsServices
	if c.Services != nil {
		unavailable = needsHosts
	}
	return slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return f.needs == unavailable })
}

// kinds returns the valid elements of Faults.
func (c Config) kinds() (kinds []string) {
	for _, f := range c.availableFaults() {
		kinds = append(kinds, f.kind)
	}
	for _, a := range actions {
		kinds = append(kinds, a.kind)
	}
	return kinds
}

// drainTimeout limits the time for all builds to finish after the last fault. cleanupTimeout limits the time for
// their processes and files to be removed.
const (
	drainTimeout   = 10 * time.Minute
	cleanupTimeout = 3 * time.Minute
)

// Report is the result of a run. The first two groups of fields describe the run; the counts in
// the third group are violations and must be 0.
type Report struct {
	Builds       int            // accepted builds
	Canceled     int            // builds canceled on request
	GivenUp      int            // builds that errored after node loss: quarantined, or on_node_loss: fail
	GivenUpLimit int            // the highest GivenUp that the faults explain; exceeding it counts as Lost
	LostAttempts int            // attempts lost with their node, whose logs were checked
	Artifacts    int            // artifacts that were checked
	Incomplete   int            // logs of lost attempts that lack output, each explained by a fault
	Faults       map[string]int // by kind

	AnnouncedLogLosses     int // logs of finished attempts that were lost with the only node that had them, as the job says
	RestoredCheckpoints    int // attempts that started from a checkpoint and found its files
	UnavailableCheckpoints int // retries from a step that were rejected, each explained by a fault
	Reused                 int // reused results whose artifacts were checked
	Pushed                 int // pushed builds that returned the pushed file
	OnWorkers              int // attempts whose step ran on a worker
	OnMachines             int // those of them on a machine of the pool
	Archived               int // checked builds that were in a segment
	Compacted              int // segments that were replaced during the run

	Lost            int // builds that did not finish, or finished with a wrong result
	Duplicated      int // unrequested builds, jobs with two results, attempts that ran twice
	BrokenLogs      int // logs that are incomplete or out of order
	Unreadable      int // logs of lost attempts that could not be read
	BrokenArtifacts int // artifacts of passed jobs that are unreadable or wrong
	NotLinearizable int // builds whose client history is not linearizable
	Diverged        int // voters whose state differs from the leader's
	Leftovers       int // processes and files of finished attempts, and a pool that has not recovered
	Crashed         int // narwhal processes that exited unexpectedly

	Findings []string // descriptions of the violations
}

// Passed reports whether the run had no violations.
func (r *Report) Passed() bool {
	return r.Lost+r.Duplicated+r.BrokenLogs+r.Unreadable+r.BrokenArtifacts+
		r.NotLinearizable+r.Diverged+r.Leftovers+r.Crashed == 0
}

// NotExercised names the features that the run never used, and so did not check.
func (r *Report) NotExercised() (names []string) {
	for name, count := range map[string]int{
		"checkpoints": r.RestoredCheckpoints, "reuse": r.Reused, "pushes": r.Pushed, "archiving": r.Archived,
		"compaction": r.Compacted, "workers": r.OnWorkers - r.OnMachines, "pools": r.OnMachines,
	} {
		if count == 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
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
		if kinds := config.kinds(); !slices.Contains(kinds, kind) {
			return nil, fmt.Errorf("unknown fault %q: want a space-separated list of: %s", kind, strings.Join(kinds, ", "))
		}
	}
	r := &Report{}
	if err := run(ctx, config, r); err != nil {
		return nil, fmt.Errorf("chaos with seed %d: %w", config.Seed, err)
	}
	return r, nil
}

func run(ctx context.Context, config Config, r *Report) error {
	if err := os.MkdirAll(config.Dir, 0o700); err != nil {
		return err
	}
	if config.Services != nil {
		stop, err := config.Services.serveLedger(config.ledgerPath())
		if err != nil {
			return err
		}
		defer func() { _ = stop() }() // a step fails if it cannot write to the ledger
	}
	load, err := newLoad(ctx, config)
	if err != nil {
		return err
	}
	config.Logf("seed %d: injecting faults for %s", config.Seed, config.Duration)
	injector := newInjector(config)
	if config.hasWorkers() {
		if injector.fleet, err = startFleet(ctx, config.Cluster); err != nil {
			return err
		}
	}
	sendCtx, stopSending := context.WithCancelCause(ctx) // outlives the faults, so that pending requests are retried
	defer stopSending(nil)
	if err := disrupt(sendCtx, stopSending, load, injector); err != nil {
		return err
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

// disrupt runs the load, the faults and the actions for the configured duration.
func disrupt(ctx context.Context, abort context.CancelCauseFunc, load *load, injector *injector) error {
	config := injector.config
	faultCtx, stop := context.WithTimeout(ctx, config.Duration)
	defer stop()
	group, groupCtx := errgroup.WithContext(faultCtx)
	group.Go(func() error { return load.run(groupCtx, ctx) })
	group.Go(func() error {
		load.watchSegments(groupCtx)
		return nil
	})
	operator := &operator{injector, load, rand.New(rand.NewPCG(config.Seed, 0))} //nolint:gosec // seeded for repeatability
	for _, run := range []func(context.Context) error{injector.run, operator.run} {
		group.Go(func() error {
			err := run(groupCtx)
			if err != nil {
				abort(err) // the fault was not undone, so the cluster may never respond
			}
			return err
		})
	}
	err := group.Wait()
	return cmp.Or(context.Cause(ctx), err)
}
