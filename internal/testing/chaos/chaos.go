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
	Lab  *testcluster.Lab // in a Network, so that its roads can be cut, with Clocks and Disks
	Dir  string           // an empty folder for the repository and for what steps write
	Seed uint64           // of the faults and of the load
	For  time.Duration    // how long faults go on
	Only []string         // the kinds of faults; all where empty
	Say  func(format string, args ...any)
}

// Command returns the command that repeats the faults and the load of this configuration.
func (c Config) Command() string {
	command := fmt.Sprintf("make chaos SEED=%d MINUTES=%d", c.Seed, c.For/time.Minute)
	if len(c.Only) > 0 {
		command += fmt.Sprintf(" FAULTS=%q", strings.Join(c.Only, " "))
	}
	return command
}

// calm is how long the cluster may take to end all builds once the faults are over, and
// leftover how long until nothing is left of them.
const (
	calm     = 10 * time.Minute
	leftover = 3 * time.Minute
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

	Lost       int // builds that did not end, or not as they should
	Doubled    int // unrequested builds, jobs with two results, attempts that ran twice
	Broken     int // logs that are not whole and in order
	Unreadable int // logs of lost attempts that could not be read
	Unlinear   int // builds of whom clients saw what no order of events explains
	Diverged   int // voters whose state is another than the leader's
	Leftovers  int // processes and folders of attempts that are over
	Crashed    int // narwhal processes that ended by themselves

	Findings []string // each of them in words
}

// Kept reports whether every promise was kept.
func (r *Report) Kept() bool {
	return r.Lost+r.Doubled+r.Broken+r.Unreadable+r.Unlinear+r.Diverged+r.Leftovers+r.Crashed == 0
}

// finding counts what went wrong, and says it.
func (r *Report) finding(count *int, format string, args ...any) {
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
	for _, kind := range config.Only {
		if !slices.ContainsFunc(faults, func(f fault) bool { return f.kind == kind }) {
			return nil, fmt.Errorf("there is no fault %q: want some of %s, with spaces between them", kind, kindsOfFaults())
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
	config.Say("seed %d: faults for %s", config.Seed, config.For)
	raging, stop := context.WithTimeout(ctx, config.For)
	defer stop()
	group, inner := errgroup.WithContext(raging)
	sender, quit := context.WithCancel(ctx) // outlives the faults: what was begun is asked for until it is answered
	defer quit()
	group.Go(func() error { return load.run(inner, sender) })
	striker := newStriker(config)
	var faultErr error
	group.Go(func() error {
		if faultErr = striker.run(inner); faultErr != nil {
			quit() // the fault was not undone, so the cluster may never respond
		}
		return faultErr
	})
	if err = group.Wait(); faultErr != nil {
		return faultErr
	}
	if err != nil || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	r.Faults = striker.struck

	resting, cancel := context.WithTimeout(ctx, calm)
	defer cancel()
	config.Say("%d faults, %d builds asked for; the cluster comes to rest", striker.total(), load.count())
	if err := striker.recover(resting); err != nil {
		return err
	}
	if err := load.finish(resting); err != nil {
		return err
	}
	config.Say("judging")
	return newJudge(config, load, striker.timeline, r).all(ctx) // thousands of logs take their time
}
