package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	healPushInterval = 2 * time.Second
	healPushesBefore = 1 // so that the fault also meets a running build
	healPushesDuring = 7
	// healPatience is how long a fault may keep a build from ending, or a repaired host from returning, before it counts
	// as needing an operator.
	healPatience = 3 * time.Minute
)

// healResult describes one fault.
type healResult struct {
	red           int
	needsOperator bool
	slowest       time.Duration
}

// heal applies each fault once while commits are pushed. A host stays broken until these builds have ended, and an
// outage ends with the pushes. A build's time runs from its push, the fault or the outage's end, whichever is last,
// until the forge has its status. FAULTS selects faults by name.
//
// The faults affect three nodes, a worker, a pool or one of their servers. A commit with five jobs is pushed every 2 s.
// It requires root.
func heal(ctx context.Context, b *bench) (err error) {
	site := &healSite{bench: b}
	defer func() { err = errors.Join(err, site.close()) }()
	if err := site.start(ctx); err != nil {
		return err
	}

	var faults, red, operatorActions int
	var slowest time.Duration
	for _, fault := range site.faults() {
		if selected := strings.Fields(os.Getenv("FAULTS")); len(selected) > 0 && !slices.Contains(selected, fault.name) {
			continue
		}

		result, err := site.measure(ctx, fault)
		if err != nil {
			return errors.Join(fmt.Errorf("%s: %w", fault.name, err), saveNodeLogs(b.cluster))
		}
		logf("%-28s %5.1f s, %d red, needs an operator: %t", fault.name, result.slowest.Seconds(), result.red, result.needsOperator)

		faults++
		red += result.red
		slowest = max(slowest, result.slowest)
		if result.needsOperator {
			operatorActions++
		}
	}

	printMetric("faults", float64(faults))
	printMetric("red_builds", float64(red))
	printMetric("operator_actions", float64(operatorActions))
	printMetric("heal_max_s", slowest.Seconds())

	if red+operatorActions > 0 {
		return saveNodeLogs(b.cluster)
	}
	return nil
}

// healBuild is the result of one push.
type healBuild struct {
	pushed, ended time.Time
	err           error
}

func (s *healSite) measure(ctx context.Context, fault healFault) (result healResult, err error) {
	limited, cancel := context.WithTimeout(ctx, healPatience)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	builds := make([]healBuild, healPushesBefore+healPushesDuring)
	s.pushSteadily(limited, &running, builds[:healPushesBefore])
	backoff.Sleep(ctx, healPushInterval/2)

	from := time.Now()
	repair, err := fault.inject(ctx)
	if err != nil {
		return result, err
	}

	s.pushSteadily(limited, &running, builds[healPushesBefore:])
	if fault.isOutage {
		from = time.Now()
	} else {
		running.Wait()
	}
	if err := repair(); err != nil {
		return result, err
	}
	running.Wait()

	for _, b := range builds {
		result.slowest = max(result.slowest, min(b.ended.Sub(from), b.ended.Sub(b.pushed)))
		if errors.Is(b.err, context.DeadlineExceeded) {
			result.needsOperator = true
		} else if b.err != nil {
			logf("%v", b.err)
			result.red++
		}
	}

	if err := s.awaitHealthy(ctx); err != nil {
		logf("%v", err)
		result.needsOperator = true
	}
	return result, ctx.Err()
}

// pushSteadily starts a build for each element of builds, which has its result when running is done.
func (s *healSite) pushSteadily(ctx context.Context, running *sync.WaitGroup, builds []healBuild) {
	for i := range builds {
		if i > 0 {
			backoff.Sleep(ctx, healPushInterval)
		}

		p, err := s.commit()
		running.Go(func() {
			pushed := time.Now()
			if err == nil {
				_, err = s.forge.build(ctx, p)
			}
			builds[i] = healBuild{pushed, time.Now(), err}
		})
	}
}

func (s *healSite) awaitHealthy(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, healPatience)
	defer cancel()

	return testcluster.Await(ctx, "all hosts to return", func(ctx context.Context) (bool, error) {
		status, err := s.client.Status(ctx)
		if err != nil {
			return false, err
		}

		isRunning := s.worker.Running() && status.AliveVoters == len(s.cluster.Nodes)
		return isRunning && len(status.Paused) == 0, fmt.Errorf("%d live voters; paused: %q", status.AliveVoters, status.Paused)
	})
}
