// Package planner runs plan jobs. It verifies a commit's ref, reads its pipeline and the included files, and computes the
// build's jobs. A follow-up plan adds jobs to a running build.
//
// Invariant: planning changes nothing except the git mirrors and the stored actions, so it can be repeated after a
// restart. The plan of a pull request whose commit is on no branch is already that of a fork.
//
// Start reading at Planner.Run.
package planner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/actions"
	workflows "github.com/codepr/narwhal/internal/workflow/plan"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner/internal/failure"
)

const (
	// maxPlan limits the size of a packed plan to well below the 256 KiB of a Raft log entry.
	maxPlan = pipeline.MaxPacked
	// maxUnpackedPlan is the size of the largest plan that is sent uncompressed. Compression takes time, and nodes
	// of older releases cannot decompress a plan.
	maxUnpackedPlan = 64 << 10
)

// Checkout reads fetched commits. runner.Checkout describes the methods. The planner finds optional ones by type
// assertion.
type Checkout interface {
	ReadFile(ctx context.Context, c fsm.Commit, path string) ([]byte, error)
	Changed(ctx context.Context, c fsm.Commit) (paths []string, known bool, err error)
	Describe(ctx context.Context, c fsm.Commit) (message, author string, err error)
}

// Config holds the node's settings. runner.Config describes them. Only Checkout is required.
type Config struct {
	Checkout     Checkout
	DefaultImage string
	OpenRepo     pipeline.RepoOpener
	WithPolicy   func(ctx context.Context, protocols []string, caBundle string) context.Context
	WithAccess   func(ctx context.Context, c fsm.Commit, access *fsm.CloneAccess) context.Context
	Adjust       func(context.Context, *pipeline.Pipeline) error
	Actions      actions.Client
}

// Logf writes a line to a job's log.
type Logf func(format string, args ...any)

// Job is a plan job.
type Job struct {
	Work    *link.Work
	Build   fsm.BuildID
	Logf    Logf
	Attempt int // starts at 1
}

// Planner runs one plan job.
type Planner struct {
	cfg     Config
	work    *link.Work
	build   fsm.BuildID
	logf    Logf
	attempt int

	previews    bool      // see Preview
	onlyChanged *[]string // see planOnly

	actions    *actions.Resolver // nil until resolver is called
	idle       []string          // workflows.Result.Idle
	verified   bool              // the remote has confirmed the commit
	onNoBranch bool              // the job is for a pull request whose commit is on no branch

	fetch          func() error  // fetches the commit once
	atForge        pipeline.Tree // the commit's files, or nil if Run has fetched the commit
	readsGit       bool          // requireGit was called
	runsWithoutGit bool          // the result of that function for the finished plan

	readsEvent bool   // requireEvent was called
	payload    []byte // the Commit.Payload that the build needs
}

// New returns the Planner of a job.
func New(cfg Config, job Job) *Planner {
	return &Planner{cfg: cfg, work: job.Work, build: job.Build, logf: job.Logf, attempt: job.Attempt}
}

// Run returns the job's outcome. It calls fetch if it needs the job's commit in the mirror.
func (p *Planner) Run(ctx context.Context, fetch func() error) fsm.Outcome {
	p.fetch = sync.OnceValue(fetch)
	if forge, ok := p.cfg.Checkout.(forgeReader); ok {
		var message string
		p.atForge, message = forge.OpenAtForge(ctx, p.work)
		defer func() { forge.PlanDone(p.work, p.readsGit || !p.runsWithoutGit) }()
		if p.atForge != nil {
			return p.planAtForge(ctx, message)
		}
	}
	startTime := time.Now()
	fetchErr := p.fetch()
	if fetchErr != nil && p.serverLags(ctx, fetchErr) {
		return fsm.Outcome{
			Status: fsm.Errored, Cause: fsm.CauseCheckout, FailedStart: failedstart.Remote,
			Message: "the git server does not have the pushed commit yet",
		}
	}

	// Check the ref even if the fetch failed: the remote may have deleted the commit of an outdated push.
	found, err := p.lookUpRef(ctx, fetchErr == nil)
	if p.needsIdentityCheck(found, fetchErr == nil) {
		if err := p.checkOwnIdentity(ctx, found); err != nil {
			return failure.Outcome(err, fsm.CauseCheckout) // without the ref, which may be another repository's
		}
	}
	if err = cmp.Or(fetchErr, err); err != nil {
		o := failure.Outcome(err, fsm.CauseCheckout)
		o.Ref = found.check
		if fetchErr == nil && failedstart.IsOutage(o.Message) { // the caller classifies a failed fetch
			o.FailedStart = failedstart.Origin
		}
		return o
	}
	p.logf("fetched the commit in %d ms", time.Since(startTime).Milliseconds())
	if p.work.FollowUp != nil {
		return p.planFollowUp(ctx)
	}
	o := p.planVerified(ctx, found)
	o.SkipMarker = p.skipMarker(ctx)
	return o
}

// planVerified is planCommit with the result of the lookup of the commit's ref.
func (p *Planner) planVerified(ctx context.Context, found refLookup) fsm.Outcome {
	p.onNoBranch = found.onNoBranch(p.work.Commit)
	p.verified = found.verification != nil && found.verification.Result == fsm.Verified
	if p.verified && p.work.FindDefaultBranch {
		found.verification.DefaultBranch = p.remoteDefaultBranch(ctx)
	}

	o := p.planCommit(ctx)
	o.Ref, o.Verification = found.check, found.verification
	return o
}

// planCommit plans a fetched commit and returns the outcome of the plan job.
func (p *Planner) planCommit(ctx context.Context) (o fsm.Outcome) {
	c := p.work.Commit
	switch {
	case p.work.Workflow != nil && p.work.Workflow.Run.Loops:
		return failure.Outcome(errPushLoop, fsm.CauseConfig)
	case p.readsWorkflows():
		o = p.planWithWorkflows(ctx)
		o.SentByJob = p.work.Workflow != nil && p.work.Workflow.Run.SentByApp
	case c.Workflow != "": // the setting has changed since the build, or the one that it retries, was added
		return failure.Outcome(fmt.Errorf("the build is for %s, but workflows are off; turn them on with "+
			"`narwhal repo set %s --workflows`", c.Workflow, c.Repo), fsm.CauseConfig)
	default:
		o = p.planPipeline(ctx)
	}
	if c.Event == fsm.EventSchedule && o.Cause == fsm.CauseConfig {
		o.Schedules = p.readSchedules(ctx)
	}

	if o.Cause == fsm.CauseConfig && p.followsEarlierCommit() { // that commit's files may be valid
		var err error
		if o.History, err = p.commitHistory(ctx, &pipeline.Pipeline{}); err != nil {
			return failure.Outcome(err, fsm.CauseCheckout)
		}
	}
	return o
}

// readSchedules returns the schedules of the commit's pipeline file and workflows, or nil if they cannot be read.
func (p *Planner) readSchedules(ctx context.Context) *[]pipeline.Schedule {
	all := []pipeline.Schedule{}
	if _, file, err := p.loadPipeline(ctx, p.work.Commit); err == nil {
		all = append(all, file.Schedules...)
	} else if !errors.Is(err, errNoPipeline) {
		return nil
	}
	if !p.readsWorkflows() {
		return &all
	}
	more, err := workflows.Schedules(p.tree(ctx, p.work.Commit), p.work)
	if err != nil {
		return nil
	}
	return new(append(all, more...))
}

// planPipeline is planCommit for a repository without workflows. If the pipeline asks for the merge result of a pull
// request, the pipeline file of that result replaces it, because it belongs to the files that the jobs get.
func (p *Planner) planPipeline(ctx context.Context) fsm.Outcome {
	name, plan, err := p.planFile(ctx, p.work.Commit)
	var merge fsm.Merge
	if err == nil && needsMerge(plan.Jobs) {
		if merge, err = p.createMerge(ctx, true); err != nil {
			return failure.Outcome(err, fsm.CauseCheckout)
		}
		name, plan, err = p.planFile(ctx, withSHA(p.work.Commit, merge.SHA))
	}
	if err == nil {
		err = p.pinActions(ctx, &plan, merge)
	}
	if err != nil {
		o := failure.Outcome(err, fsm.CauseConfig)
		o.NoPipeline = errors.Is(err, errNoPipeline)
		return o
	}
	return p.firstPlanOutcome(ctx, name, plan, merge)
}

// firstPlanOutcome returns the outcome of a build's first plan job for a finished plan.
func (p *Planner) firstPlanOutcome(ctx context.Context, name string, plan pipeline.Pipeline, merge fsm.Merge) fsm.Outcome {
	if err := p.skipInherited(ctx, &plan); err != nil {
		return failure.Outcome(err, fsm.CauseConfig)
	}

	o, err := planOutcome(name, plan)
	if err != nil {
		return failure.Outcome(err, fsm.CauseConfig)
	}
	if o.Text, err = p.commitText(ctx); err != nil {
		return failure.Outcome(err, fsm.CauseCheckout)
	}
	if o.History, err = p.commitHistory(ctx, &plan); err != nil {
		return failure.Outcome(err, fsm.CauseCheckout)
	}
	o.Payload = p.payloadUpdate(&o)
	o.Merge, p.runsWithoutGit = merge, runsWithoutGit(plan)
	p.prefetch(ctx, plan)
	p.logf("%s: %s", name, display.Count(len(plan.Jobs), "job"))
	return o
}

// commitText reads the commit's message and author from git. It returns nil if the build already has one of them,
// unless an API request has claimed them for a commit that is verified.
func (p *Planner) commitText(ctx context.Context) (*fsm.CommitText, error) {
	c := p.work.Commit
	if claimed := c.Unverified && p.work.VerifyRef; c.Message+c.Author != "" && !claimed {
		return nil, nil
	}
	if err := p.requireGit(); err != nil {
		return nil, err
	}
	message, author, err := p.cfg.Checkout.Describe(ctx, c)
	if err != nil {
		return nil, err
	}
	return &fsm.CommitText{Message: message, Author: author}, nil
}

// planFile reads the pipeline file in the commit from, and computes the jobs for the job's commit.
func (p *Planner) planFile(ctx context.Context, from fsm.Commit) (name string, plan pipeline.Pipeline, err error) {
	name, file, err := p.loadPipeline(ctx, from)
	if err != nil {
		return "", plan, err
	}
	plan, err = p.buildPlan(ctx, file)
	return name, plan, err
}

// planOutcome returns a passed outcome that carries the plan, compressed if necessary.
func planOutcome(name string, plan pipeline.Pipeline) (fsm.Outcome, error) {
	encoded, err := plan.Encode()
	if err != nil {
		return fsm.Outcome{}, err
	}
	if len(encoded) <= maxUnpackedPlan {
		return fsm.Outcome{Status: fsm.Passed, Plan: &plan}, nil
	}
	packed, err := plan.Pack()
	if err != nil {
		return fsm.Outcome{}, err
	}
	if len(encoded) > pipeline.MaxEncoded || len(packed) > maxPlan { // possible after Config.Adjust
		return fsm.Outcome{}, fmt.Errorf("%s: the expanded jobs are too large: %d bytes, or %d compressed; the limits are %d and %d",
			name, len(encoded), len(packed), pipeline.MaxEncoded, maxPlan)
	}
	return fsm.Outcome{Status: fsm.Passed, Packed: packed, Warnings: plan.Warnings}, nil
}

// errNoPipeline is returned when a commit has no pipeline file.
var errNoPipeline = errors.New("file does not exist")

// checkoutError is a failure of git while planning, as opposed to an error in the pipeline file.
type checkoutError struct{ error }

func (e checkoutError) Unwrap() error { return e.error }

// Cause gives failure.Outcome the cause.
func (checkoutError) Cause() fsm.Cause { return fsm.CauseCheckout }

// buildPlan computes the build's jobs.
func (p *Planner) buildPlan(ctx context.Context, file *pipeline.File) (pipeline.Pipeline, error) {
	plan, err := p.planJobs(ctx, file)
	if err != nil {
		return plan, err
	}
	return p.finishPlan(ctx, plan)
}

// planJobs evaluates a pipeline file for the job's commit.
func (p *Planner) planJobs(ctx context.Context, file *pipeline.File) (none pipeline.Pipeline, err error) {
	facts := p.commitFacts()
	if text, err := p.commitText(ctx); err != nil {
		return none, checkoutError{err}
	} else if text != nil {
		facts.Message, facts.Author = text.Message, text.Author
	}
	if file.WantsPaths {
		if facts.Changed, facts.ChangedKnown, err = p.changedPaths(ctx); err != nil {
			return none, checkoutError{fmt.Errorf("cannot evaluate path filters: %w", err)}
		}
	}
	plan, err := p.planWithEvent(ctx, file, facts)
	if err != nil {
		return none, err
	}
	workflows.ApplyRunRules(p.work, plan.Jobs)
	if len(file.Schedules) > 0 && len(plan.Schedules) == 0 && facts.Branch != "" && !plan.FollowUp {
		p.logf("no schedule applies to branch %s; the first schedule is for branch %s",
			facts.Branch, file.Schedules[0].Branch)
	}
	return plan, nil
}

// finishPlan applies Config.Adjust, and adapts the plan to the cluster's state version.
func (p *Planner) finishPlan(ctx context.Context, plan pipeline.Pipeline) (none pipeline.Pipeline, err error) {
	if p.cfg.Adjust != nil {
		if err := p.cfg.Adjust(ctx, &plan); err != nil {
			return none, err
		}
	}
	return downgradePlan(p.work, &plan), checkPlanSupport(p.work, &plan)
}

// commitFacts returns the facts about the job's commit, except for the changed paths.
func (p *Planner) commitFacts() pipeline.Facts {
	c := p.work.Commit
	facts := pipeline.Facts{
		Repo: c.Repo, Commit: c.SHA, Ref: c.Ref, Branch: c.Branch(), Tag: c.Tag(), Base: c.Base, Fork: p.plansFork(),
		Event: string(c.Event), Build: strconv.FormatUint(uint64(p.build), 10), Inputs: p.work.Inputs,
	}
	facts.Pipeline, facts.FollowUp, facts.Pending = c.Pipeline, p.work.FollowUp, p.work.Pending
	if c.WhenEvent != "" {
		facts.Event, facts.Manual = string(c.WhenEvent), true
	}
	if c.PullRequest != 0 {
		facts.PullRequest = strconv.Itoa(c.PullRequest)
	}
	return p.work.WithCommitFacts(facts)
}
