// Package chaos runs a cluster of real processes under load while it kills, stops and cuts
// off its nodes at random, and then holds what clients saw, what the steps wrote and what
// the nodes say to the promises: what was accepted has ended exactly once, as it should;
// no attempt ran twice; logs are whole and in order; the voters agree; nothing is left.
//
// Invariant: the faults follow from the seed alone, but for whom they befall: who leads is
// the cluster's affair.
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

// Config says what to do to which cluster.
type Config struct {
	Cluster  *testcluster.Lab // in a Network, so that its roads can be cut, with Clocks and Disks
	Dir      string           // an empty folder for the repository and for what steps write
	Seed     uint64           // of the faults and of the load
	Duration time.Duration    // how long faults go on
	Faults   []string         // the kinds of faults; all where empty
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

// calm is how long the cluster may take to end all builds once the faults are over, and
// leftover how long until nothing is left of them.
const (
	drainTimeout   = 10 * time.Minute
	cleanupTimeout = 3 * time.Minute
)

// Report is the result of a run. The first group of fields describes the run; the counts in
// the second group are violations and must be 0.
type Report struct {
	Builds       int            // accepted builds
	Canceled     int            // builds canceled on request
	GivenUp      int            // builds ended by node loss: quarantined, or on_node_loss: fail
	GivenUpLimit int            // the highest GivenUp that the faults explain; more counts as Lost
	LostAttempts int            // attempts lost with their node, whose logs were checked
	Incomplete   int            // logs of lost attempts that lack output, each explained by a fault
	Faults       map[string]int // by kind

	Lost            int // builds that did not end, or not as they should
	Duplicated      int // unrequested builds, jobs with two results, attempts that ran twice
	BrokenLogs      int // logs that are not whole and in order
	Unreadable      int // logs of lost attempts that could not be read
	NotLinearizable int // builds of whom clients saw what no order of events explains
	Diverged        int // voters whose state is another than the leader's
	Leftovers       int // processes and folders of attempts that are over
	Crashed         int // narwhal processes that ended by themselves

	Findings []string // each of them in words
}

// Kept reports whether every promise was kept.
func (r *Report) Passed() bool {
	return r.Lost+r.Duplicated+r.BrokenLogs+r.Unreadable+r.NotLinearizable+r.Diverged+r.Leftovers+r.Crashed == 0
}

// finding counts what went wrong, and says it.
func (r *Report) addFinding(count *int, format string, args ...any) {
	*count++
	r.Findings = append(r.Findings, fmt.Sprintf(format, args...))
}

// String names the faults and how often they struck.
func (r *Report) String() string {
	text := ""
	for _, kind := range slices.Sorted(maps.Keys(r.Faults)) {
		text += fmt.Sprintf(", %s %d", kind, r.Faults[kind])
	}
	return fmt.Sprintf("builds %d, canceled %d, given up %d (limit %d); lost attempts %d, incomplete logs %d, unreadable logs %d%s",
		r.Builds, r.Canceled, r.GivenUp, r.GivenUpLimit, r.LostAttempts, r.Incomplete, r.Unreadable, text)
}

// Run lets the faults loose, waits until the cluster has come to rest, and judges. Its
// error says that it could not be run to its end.
func Run(ctx context.Context, config Config) (*Report, error) {
	for _, kind := range config.Faults {
		if !slices.ContainsFunc(faults, func(f fault) bool { return f.kind == kind }) {
			return nil, fmt.Errorf("there is no fault %q: want some of %s, with spaces between them", kind, faultKinds())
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
	config.Logf("seed %d: faults for %s", config.Seed, config.Duration)
	faultCtx, stop := context.WithTimeout(ctx, config.Duration)
	defer stop()
	group, groupCtx := errgroup.WithContext(faultCtx)
	sendCtx, stopSending := context.WithCancel(ctx) // outlives the faults: what was begun is asked for until it is answered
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
	config.Logf("%d faults, %d builds asked for; the cluster comes to rest", injector.total(), load.count())
	if err := injector.healAll(drainCtx); err != nil {
		return err
	}
	if err := load.finish(drainCtx); err != nil {
		return err
	}
	config.Logf("judging")
	return newChecker(config, load, injector.timeline, r).checkAll(ctx) // thousands of logs take their time
}
