package runner

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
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
	return r.fetchAndPlan(a, sysLog), nil
}

// fetchAndPlan fetches the commit of a plan job, and returns the job's outcome.
func (r *Runner) fetchAndPlan(a *attempt, sysLog *systemLog) fsm.Outcome {
	startTime := time.Now()
	fetchErr := r.fetch(a, sysLog)
	// Check the ref even if the fetch failed: the remote may have deleted the commit of an outdated push.
	found, err := r.lookUpRef(a, sysLog, fetchErr == nil)
	if err = cmp.Or(fetchErr, err); err != nil {
		o := erroredOutcome(err, fsm.CauseCheckout)
		o.Ref = found.check
		return o
	}
	sysLog.logf("fetched the commit in %d ms", time.Since(startTime).Milliseconds())
	if a.work.FollowUp != nil {
		return r.planFollowUp(a, sysLog)
	}
	a.onNoBranch = found.onNoBranch(a.work.Commit)
	o := r.planCommit(a, sysLog)
	o.Ref, o.Verification, o.SkipMarker = found.check, found.verification, r.skipMarker(a)
	return o
}

// planCommit plans a fetched commit and returns the outcome of the plan job. If the pipeline asks for the merge result
// of a pull request, the pipeline file of that result replaces it, because it belongs to the files that the jobs get.
func (r *Runner) planCommit(a *attempt, sysLog *systemLog) fsm.Outcome {
	name, file, p, err := r.planFile(a, sysLog, a.work.Commit)
	var merge fsm.Merge
	if err == nil && slices.ContainsFunc(p.Jobs, func(j pipeline.Job) bool { return j.Clone.Merge }) {
		if merge, err = r.createMerge(a, sysLog); err != nil {
			return erroredOutcome(err, fsm.CauseCheckout)
		}
		name, file, p, err = r.planFile(a, sysLog, withSHA(a.work.Commit, merge.SHA))
	}
	if err != nil {
		o := erroredOutcome(err, fsm.CauseConfig)
		o.NoPipeline = errors.Is(err, errNoPipeline)
		if file != nil && a.work.Commit.Event == fsm.EventSchedule {
			o.Schedules = new(append([]pipeline.Schedule{}, file.Schedules...))
		}
		return o
	}
	o, err := planOutcome(name, p)
	if err != nil {
		return erroredOutcome(err, fsm.CauseConfig)
	}
	if o.Text, err = r.commitText(a); err != nil {
		return erroredOutcome(err, fsm.CauseCheckout)
	}
	if o.History, err = r.commitHistory(a, sysLog, &p); err != nil {
		return erroredOutcome(err, fsm.CauseCheckout)
	}
	o.Merge = merge
	r.prefetch(a, p)
	sysLog.logf("%s: %s", name, display.Count(len(p.Jobs), "job"))
	return o
}

// commitText reads the commit's message and author from git. It returns nil if the build already has one of them,
// unless an API request has claimed them for a commit that is verified.
func (r *Runner) commitText(a *attempt) (*fsm.CommitText, error) {
	c := a.work.Commit
	if claimed := c.Unverified && a.work.VerifyRef; c.Message+c.Author != "" && !claimed {
		return nil, nil
	}
	message, author, err := r.cfg.Checkout.Describe(a.prepCtx, c)
	if err != nil {
		return nil, err
	}
	return &fsm.CommitText{Message: message, Author: author}, nil
}

// planFile reads the pipeline file in the commit from, and computes the jobs for the attempt's commit. file is nil
// unless the file is valid.
func (r *Runner) planFile(
	a *attempt, sysLog *systemLog, from fsm.Commit,
) (name string, file *pipeline.File, p pipeline.Pipeline, err error) {
	if name, file, err = r.loadPipeline(a, sysLog, from); err != nil {
		return "", nil, p, err
	}
	p, err = r.buildPlan(a, sysLog, file)
	return name, file, p, err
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

// errNoPipeline is returned when a commit has no pipeline file.
var errNoPipeline = errors.New("file does not exist")

// checkoutError is a failure of git while planning, as opposed to an error in the pipeline file.
type checkoutError struct{ error }

func (e checkoutError) Unwrap() error { return e.error }

// Cause implements causeError.
func (checkoutError) Cause() fsm.Cause { return fsm.CauseCheckout }

// buildPlan computes the build's jobs.
func (r *Runner) buildPlan(a *attempt, sysLog *systemLog, file *pipeline.File) (none pipeline.Pipeline, err error) {
	facts := commitFacts(a)
	if text, err := r.commitText(a); err != nil {
		return none, checkoutError{err}
	} else if text != nil {
		facts.Message, facts.Author = text.Message, text.Author
	}
	if file.WantsPaths {
		if facts.Changed, facts.ChangedKnown, err = r.changedPaths(a); err != nil {
			return none, checkoutError{fmt.Errorf("cannot evaluate path filters: %w", err)}
		}
	}
	p, err := file.Plan(facts)
	if err != nil {
		return none, err
	}
	if len(file.Schedules) > 0 && len(p.Schedules) == 0 && facts.Branch != "" && !p.FollowUp {
		sysLog.logf("no schedule applies to branch %s; the first schedule is for branch %s",
			facts.Branch, file.Schedules[0].Branch)
	}
	if r.cfg.Adjust != nil {
		if err := r.cfg.Adjust(a.prepCtx, &p); err != nil {
			return none, err
		}
	}
	return downgradePlan(a.work, &p), checkPlanSupport(a.work, &p)
}

// changedPaths returns the paths that differ between the attempt's commit and any of its bases.
func (r *Runner) changedPaths(a *attempt) (all []string, known bool, err error) {
	c := a.work.Commit
	for _, c.Before = range append([]string{c.Before}, a.work.OtherBases...) {
		paths, known, err := r.cfg.Checkout.Changed(a.prepCtx, c)
		if err != nil || !known {
			return nil, false, err
		}
		all = append(all, paths...)
		slices.Sort(all)
		all = slices.Compact(all)
	}
	return all, true, nil
}

// commitFacts returns the facts about the attempt's commit, except for the changed paths.
func commitFacts(a *attempt) pipeline.Facts {
	c := a.work.Commit
	facts := pipeline.Facts{
		Repo: c.Repo, Commit: c.SHA, Ref: c.Ref, Branch: c.Branch(), Tag: c.Tag(), Base: c.Base, Fork: a.plansFork(),
		Event: string(c.Event), Build: strconv.FormatUint(uint64(a.ref.Job.Build), 10), Inputs: a.work.Inputs,
	}
	facts.Pipeline, facts.FollowUp, facts.Pending = c.Pipeline, a.work.FollowUp, a.work.Pending
	if c.WhenEvent != "" {
		facts.Event, facts.Manual = string(c.WhenEvent), true
	}
	if c.PullRequest != 0 {
		facts.PullRequest = strconv.Itoa(c.PullRequest)
	}
	return a.work.WithCommitFacts(facts)
}
