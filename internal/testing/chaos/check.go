package chaos

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// checker checks the guarantees after a run.
type checker struct {
	config     Config
	load       *load
	report     *Report
	client     *client.Client
	faults     timeline
	executions ledger
	builds     map[fsm.BuildID]api.Build // all requested builds
	// Tests replace these functions.
	readLog      func(ctx context.Context, job fsm.JobID, attempt int, w io.Writer) error
	readArtifact func(ctx context.Context, job fsm.JobID, attempt int) (string, error)
}

func newChecker(config Config, load *load, faults timeline, report *Report) *checker {
	return &checker{config: config, load: load, faults: faults, report: report}
}

func (c *checker) checkAll(ctx context.Context) (err error) {
	if c.client, err = c.config.Cluster.Client(); err != nil {
		return err
	}
	c.readLog, c.readArtifact = c.client.ReadLog, c.downloadArtifact
	// This comes first because it also waits until the logs damaged by a power loss are restored.
	if err := c.checkLeftovers(ctx); err != nil {
		return err
	}
	c.checkPool(ctx)
	if c.executions, err = c.config.readLedger(); err != nil {
		return err
	}
	r := c.report
	for _, n := range notLinearizable(c.load.history) {
		r.addFinding(&r.NotLinearizable, "build %d: the client history is not linearizable: %s",
			c.load.requests[n].build, describeHistory(c.load.history, n))
	}
	// A build never returns from a segment by being read, so the checks below read those builds from there.
	if err := c.checkArchive(ctx); err != nil {
		return err
	}
	if err := c.readBuilds(ctx); err != nil {
		return err
	}
	for _, req := range c.load.requests {
		if err := c.checkBuild(ctx, req, c.builds[req.build]); err != nil {
			return err
		}
	}
	c.checkGivenUpLimit()
	if err := c.checkList(ctx); err != nil {
		return err
	}
	if r.Diverged, err = c.config.Cluster.Diverged(ctx); err != nil {
		return err
	}
	for _, n := range c.config.Cluster.Processes() {
		for _, exit := range n.UnexpectedExits() {
			if !c.wasRetired(n.ID, exit) {
				r.addFinding(&r.Crashed, "%s", exit)
			}
		}
	}
	return nil
}

// readBuilds reads all requested builds.
func (c *checker) readBuilds(ctx context.Context) (err error) {
	c.builds = make(map[fsm.BuildID]api.Build)
	for _, req := range c.load.requests {
		if _, seen := c.builds[req.build]; seen {
			c.report.addFinding(&c.report.Duplicated, "build %d was returned for two requests", req.build)
		}
		if c.builds[req.build], err = c.client.Build(ctx, req.build); err != nil {
			return fmt.Errorf("build %d: %w", req.build, err)
		}
	}
	return nil
}

// checkBuild checks a finished build and its jobs.
func (c *checker) checkBuild(ctx context.Context, req *buildRequest, b api.Build) error {
	r := c.report
	r.Builds++
	_, retries := awaitsRetry(req, b)
	switch {
	case b.Status == fsm.Passed && req.pipeline == checkpointPipeline && req.retryOf == nil:
		r.addFinding(&r.Lost, "build %d passed, although its last step fails", b.ID)
	case b.Status == fsm.Passed:
	case retries:
		c.checkRejectedRetry(req)
	case b.Status == fsm.Canceled && req.canceled:
		r.Canceled++
		c.checkRejectedRetry(req)
	case b.Status == fsm.Errored && givenUp(b):
		r.GivenUp++
	default:
		r.addFinding(&r.Lost, "build %d %s (%s): %s%s", b.ID, b.Status, b.Cause, b.Reason, c.failedJobLogs(ctx, b))
	}
	for _, job := range b.Jobs {
		if job.Cause == fsm.CauseNodeLost {
			c.checkLosses(req, job)
		}
		if job.Kind != fsm.KindRun {
			continue
		}
		if err := c.checkJob(ctx, req, job); err != nil {
			return err
		}
	}
	return nil
}

// failedJobLogs returns the logs of the build's jobs that did not pass.
func (c *checker) failedJobLogs(ctx context.Context, b api.Build) string {
	var text strings.Builder
	for _, job := range b.Jobs {
		if job.Kind == fsm.KindRun && job.Status != fsm.Passed && len(job.Attempts) > 0 {
			fmt.Fprintf(&text, "\njob %s on %s:\n", job.ID, job.Attempts[len(job.Attempts)-1].Node)
			if err := c.readLog(ctx, job.ID, job.Attempts[len(job.Attempts)-1].N, &text); err != nil {
				fmt.Fprintf(&text, "read its log: %v\n", err)
			}
		}
	}
	return text.String()
}

// givenUp reports whether a build ended because of node loss.
func givenUp(b api.Build) bool {
	for _, job := range b.Jobs {
		if job.Cause == fsm.CauseNodeLost {
			return true
		}
	}
	return false
}

func (c *checker) checkJob(ctx context.Context, req *buildRequest, job api.Job) error {
	r := c.report
	passed, started := 0, 0
	for _, a := range job.Attempts {
		runs := c.executions.get(job.ID, a.N).runs
		started += min(runs, 1)
		if runs > 0 && a.Node.IsWorker() {
			r.OnWorkers++
		}
		if runs > 0 && c.config.isMachine(a.Node) {
			r.OnMachines++
		}
		if runs > 1 {
			r.addFinding(&r.Duplicated, "attempt %d of job %s ran its step %d times", a.N, job.ID, runs)
		}
		if a.Cause == fsm.CauseNodeLost {
			if err := c.checkLostLog(ctx, req, job.ID, a); err != nil {
				return err
			}
		}
		if a.Status == fsm.Passed {
			passed++
		}
		if a.Status == fsm.Passed || asksForRetry(a) {
			if err := c.checkFinished(ctx, req, job, a); err != nil {
				return err
			}
		}
	}
	lost := 0
	for _, a := range job.Attempts {
		if a.Cause == fsm.CauseNodeLost {
			lost++
		}
	}
	switch {
	case passed > 1:
		r.addFinding(&r.Duplicated, "job %s passed %d times", job.ID, passed)
	case exclusive(req) && started > 1:
		r.addFinding(&r.Duplicated, "job %s must not run twice, but %d of its attempts ran", job.ID, started)
	case job.Cause == fsm.CauseNodeLost && lost < 2 && !exclusive(req):
		r.addFinding(&r.Lost, "job %s was given up after only %d node losses", job.ID, lost)
	case passed == 0 && job.Status == fsm.Passed:
		r.addFinding(&r.Lost, "job %s passed, but none of its attempts did", job.ID)
	}
	return nil
}

// exclusive reports whether the build's pipeline has on_node_loss: fail.
func exclusive(req *buildRequest) bool { return req.pipeline == exclusivePipeline }

// checkList reports the listed builds that no client requested, and the requested builds that are not listed.
func (c *checker) checkList(ctx context.Context) error {
	r, unlisted := c.report, maps.Clone(c.builds)
	for filter := (client.Filter{Limit: 200}); ; {
		page, err := c.client.Builds(ctx, filter)
		if err != nil {
			return err
		}
		for _, b := range page.Builds {
			if _, ok := unlisted[b.ID]; !ok {
				r.addFinding(&r.Duplicated, "build %d was not requested, or is listed twice", b.ID)
			}
			delete(unlisted, b.ID)
		}
		if page.Next == 0 {
			break
		}
		filter.Before = page.Next
	}
	for _, id := range slices.Sorted(maps.Keys(unlisted)) {
		r.addFinding(&r.Lost, "build %d is not listed", id)
	}
	return nil
}

// checkLeftovers waits until the processes and files of finished attempts are gone, and reports those that remain.
func (c *checker) checkLeftovers(ctx context.Context) error {
	var leftovers []string
	waitCtx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	err := testcluster.Await(waitCtx, "finished attempts to be cleaned up", func(ctx context.Context) (bool, error) {
		var err error
		leftovers, err = c.config.Cluster.Leftovers()
		if err == nil && c.config.Services != nil {
			var containers []string
			containers, err = c.config.Services.leftovers(ctx)
			leftovers = append(leftovers, containers...)
		}
		return err == nil && len(leftovers) == 0, err
	})
	if len(leftovers) == 0 {
		return err
	}
	for _, item := range leftovers {
		c.report.addFinding(&c.report.Leftovers, "not cleaned up: %s", item)
	}
	return nil
}
