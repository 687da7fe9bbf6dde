package runner

import (
	"context"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/workflow/preview"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner/internal/planner"
)

// planSlotTime is how long a plan job keeps its slot. A slower one waits for a server, which must not delay other
// repositories. The leader limits the total.
const planSlotTime = 3 * time.Second

// takePlanSlot waits for a slot until ctx is done.
func (r *Runner) takePlanSlot(ctx context.Context) (release func(), ok bool) {
	select {
	case r.planSlots <- struct{}{}:
	case <-ctx.Done():
		return nil, false
	}

	timer := time.AfterFunc(planSlotTime, func() { <-r.planSlots })
	return func() {
		if timer.Stop() {
			<-r.planSlots
		}
	}, true
}

// plan runs a plan job: it reads the commit's pipeline file and computes the build's jobs.
func (r *Runner) plan(a *attempt, sysLog *systemLog) (fsm.Outcome, error) {
	release, ok := r.takePlanSlot(a.prepCtx)
	if !ok {
		return erroredOutcome(errStopped, fsm.CauseNodeLost), nil
	}
	defer release()

	r.mu.Lock()
	if a.state == running {
		r.outbox.put(link.Report{Ref: a.ref, Started: true})
	}
	r.mu.Unlock()
	sysLog.logf("node %s (%s), attempt %s, planning %s", r.cfg.Node.Name, r.cfg.Node.ID, a.ref, a.work.Commit.SHA)
	return r.fetchAndPlan(a, sysLog), nil
}

func (r *Runner) newPlanner(a *attempt, sysLog *systemLog) *planner.Planner {
	return planner.New(planner.Config{
		Checkout: r.cfg.Checkout, DefaultImage: r.cfg.DefaultImage, OpenRepo: r.cfg.OpenRepo,
		WithPolicy: r.cfg.WithPolicy, WithAccess: r.cfg.WithAccess, Adjust: r.cfg.Adjust,
		Actions: r.actionClient(a, sysLog),
	}, planner.Job{Work: &a.work, Build: a.ref.Job.Build, Logf: sysLog.logf, Attempt: a.ref.N})
}

// Preview plans examples of events as a plan job would. It changes only the git mirrors and the stored actions.
func (r *Runner) Preview(ctx context.Context, request preview.Request) (preview.Response, error) {
	release, ok := r.takePlanSlot(ctx)
	if !ok {
		return preview.Response{}, ctx.Err()
	}
	defer release()

	a := newAttempt(fsm.AttemptRef{Job: fsm.JobID{Build: request.ID}}, request.Work)
	ctx = r.withAccess(ctx, a)
	if err := r.cfg.Checkout.Ensure(ctx, a.work.Commit); err != nil {
		return preview.Response{}, err
	}
	return r.newPlanner(a, &systemLog{}).Preview(ctx, request.Builds)
}

// fetchAndPlan fetches the commit of a plan job, and returns the job's outcome.
func (r *Runner) fetchAndPlan(a *attempt, sysLog *systemLog) fsm.Outcome {
	var fetchErr error
	o := r.newPlanner(a, sysLog).Run(a.prepCtx, func() error {
		fetchErr = r.fetch(a, sysLog)
		return fetchErr
	})

	if fetchErr != nil && o.Cause == fsm.CauseCheckout && failedstart.IsOutage(fetchErr.Error()) {
		o.FailedStart = failedstart.Origin
	}
	return o
}

// CommitTree returns the files of a fetched commit.
func CommitTree(ctx context.Context, git Checkout, c fsm.Commit) pipeline.Tree {
	return planner.CommitTree(ctx, git, c)
}
