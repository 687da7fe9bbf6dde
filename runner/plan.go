package runner

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

const (
	// maxPlan limits the size of a packed plan to well below the 256 KiB of a Raft log entry.
	maxPlan = pipeline.MaxPacked
	// maxUnpackedPlan is the size of the largest plan that is sent uncompressed. Compression takes time, and nodes
	// of older releases cannot decompress a plan.
	maxUnpackedPlan = 64 << 10
)

// plan runs a plan job: it reads the commit's pipeline file and computes the build's jobs.
func (r *Runner) plan(a *attempt, sysLog *systemLog) (fsm.Outcome, error) {
	select {
	case r.planSlots <- struct{}{}:
		defer func() { <-r.planSlots }()
	case <-a.prepCtx.Done():
		return erroredOutcome(errStopped, fsm.CauseNodeLost), nil
	}
	r.mu.Lock()
	if a.state == running {
		r.outbox.put(link.Report{Ref: a.ref, Started: true})
	}
	r.mu.Unlock()
	sysLog.logf("node %s (%s), attempt %s, planning %s", r.cfg.Node.Name, r.cfg.Node.ID, a.ref, a.work.Commit.SHA)
	startTime := time.Now()
	fetchErr := r.fetch(a, sysLog)
	// Check the ref even if the fetch failed: the remote may have deleted the commit of an outdated push.
	check, err := r.checkRef(a, sysLog, fetchErr == nil)
	if err = cmp.Or(fetchErr, err); err != nil {
		o := erroredOutcome(err, fsm.CauseCheckout)
		o.Ref = check
		return o, nil
	}
	sysLog.logf("fetched the commit in %d ms", time.Since(startTime).Milliseconds())
	verification := r.verifyRef(a, sysLog)
	o := r.planFile(a, sysLog)
	o.Ref, o.Verification, o.SkipMarker = check, verification, r.skipMarker(a)
	return o, nil
}

// planFile reads the pipeline file of a fetched commit and returns the outcome of the plan job.
func (r *Runner) planFile(a *attempt, sysLog *systemLog) fsm.Outcome {
	name, data, err := r.readPipelineFile(a)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		o := erroredOutcome(err, fsm.CauseConfig)
		o.NoPipeline = true
		return o
	case err != nil:
		return erroredOutcome(err, fsm.CauseCheckout)
	}
	p, err := r.buildPlan(a, sysLog, name, data)
	switch {
	case errors.Is(err, errListChanges):
		return erroredOutcome(err, fsm.CauseCheckout)
	case err != nil:
		return erroredOutcome(err, fsm.CauseConfig)
	}
	o, err := planOutcome(name, p)
	if err != nil {
		return erroredOutcome(err, fsm.CauseConfig)
	}
	if a.work.Commit.LacksMetadata() {
		message, author, err := r.cfg.Checkout.Describe(a.prepCtx, a.work.Commit)
		if err != nil {
			return erroredOutcome(err, fsm.CauseCheckout)
		}
		o.Text = &fsm.CommitText{Message: message, Author: author}
	}
	sysLog.logf("%s: %d jobs", name, len(p.Jobs))
	return o
}

// planOutcome returns a passed outcome that carries the plan, compressed if necessary.
func planOutcome(name string, p pipeline.Pipeline) (fsm.Outcome, error) {
	encoded, err := p.Encode()
	if err != nil {
		return fsm.Outcome{}, err
	}
	if len(encoded) <= maxUnpackedPlan {
		return fsm.Outcome{Status: fsm.Passed, Plan: &p}, nil
	}
	packed, err := p.Pack()
	if err != nil {
		return fsm.Outcome{}, err
	}
	if len(encoded) > pipeline.MaxEncoded || len(packed) > maxPlan { // possible after Config.Adjust
		return fsm.Outcome{}, fmt.Errorf("%s: the expanded jobs are too large: %d bytes, or %d compressed; the limits are %d and %d",
			name, len(encoded), len(packed), pipeline.MaxEncoded, maxPlan)
	}
	return fsm.Outcome{Status: fsm.Passed, Packed: packed, Warnings: p.Warnings}, nil
}

// errListChanges is returned when git cannot list the files that a commit changes.
var errListChanges = errors.New("cannot evaluate path filters")

// buildPlan parses a pipeline file and computes the build's jobs.
func (r *Runner) buildPlan(a *attempt, sysLog *systemLog, name string, data []byte) (pipeline.Pipeline, error) {
	var none pipeline.Pipeline
	file, err := pipeline.ReadWithVariables(name, data, pipeline.Options{
		DefaultImage: cmp.Or(a.work.DefaultImage, r.cfg.DefaultImage), DefaultBranch: a.work.DefaultBranch,
		DefaultCPU: a.work.DefaultCPU, DefaultMemory: a.work.DefaultMemory,
	}, a.work.Variables)
	if err != nil {
		return none, err
	}
	facts := commitFacts(a)
	if file.WantsPaths {
		if facts.Changed, facts.ChangedKnown, err = r.cfg.Checkout.Changed(a.prepCtx, a.work.Commit); err != nil {
			return none, fmt.Errorf("%w: %w", errListChanges, err)
		}
	}
	p, err := file.Plan(facts)
	if err != nil {
		return none, err
	}
	if len(file.Schedules) > 0 && len(p.Schedules) == 0 && facts.Branch != "" {
		sysLog.logf("no schedule applies to branch %s; the first schedule is for branch %s",
			facts.Branch, file.Schedules[0].Branch)
	}
	if r.cfg.Adjust != nil {
		if err := r.cfg.Adjust(a.prepCtx, &p); err != nil {
			return none, err
		}
	}
	return p, checkEnvironmentSupport(a.work, &p)
}

// commitFacts returns the facts about the attempt's commit, except for the changed paths.
func commitFacts(a *attempt) pipeline.Facts {
	c := a.work.Commit
	facts := pipeline.Facts{
		Repo: c.Repo, Commit: c.SHA, Ref: c.Ref, Branch: c.Branch(), Tag: c.Tag(), Base: c.Base, Fork: c.Fork,
		Event: string(c.Event), Build: strconv.FormatUint(uint64(a.ref.Job.Build), 10), Inputs: a.work.Inputs,
	}
	if c.PullRequest != 0 {
		facts.PullRequest = strconv.Itoa(c.PullRequest)
	}
	return facts
}

func (r *Runner) readPipelineFile(a *attempt) (name string, data []byte, err error) {
	names := pipeline.Paths(a.work.Commit.PipelinePath)
	for _, name := range names {
		data, err := r.cfg.Checkout.ReadFile(a.prepCtx, a.work.Commit, name)
		if err == nil || !errors.Is(err, fs.ErrNotExist) {
			return name, data, err
		}
	}
	if a.work.Commit.PipelinePath != "" {
		return "", nil, fmt.Errorf("commit %s has no file %s, which is the repository's pipeline-path: %w",
			a.work.Commit.SHA, a.work.Commit.PipelinePath, fs.ErrNotExist)
	}
	return "", nil, fmt.Errorf("commit %s has no pipeline file (%s) at its root: %w",
		a.work.Commit.SHA, strings.Join(names, ", "), fs.ErrNotExist)
}
