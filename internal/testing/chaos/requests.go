package chaos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// reuseRound is the number of consecutive requests within which the reusable job has the same inputs.
const reuseRound = 40

// sendFunc sends one request that creates a build. It must be idempotent.
type sendFunc func(context.Context, *client.Client) (api.Build, error)

// create requests the build in the way that its pipeline needs.
func (l *load) create(ctx context.Context, req *buildRequest) error {
	l.paused.RLock()
	defer l.paused.RUnlock()

	sha := l.shas[req.labels][req.pipeline]
	build := api.NewBuild{Repo: repoName, CloneURL: l.repo.URL(), SHA: sha, Ref: "refs/heads/main"}
	switch {
	case req.pipeline == pushPipeline:
		return l.upload(ctx, req)
	case req.pipeline == reusePipeline: // always on main, because other branches share no results
		build.Inputs = map[string]string{"round": strconv.Itoa(req.index / reuseRound)}
	case l.config.Services != nil:
		return l.pushBranch(ctx, req)
	}
	call := now()
	b, err := l.send(ctx, func(ctx context.Context, c *client.Client) (api.Build, error) {
		return c.CreateBuild(ctx, build, req.key)
	})
	if err != nil {
		return fmt.Errorf("create a build: %w", err)
	}
	l.record(req, operation{kind: "create", call: call}, b)
	return nil
}

// send repeats a request until it is accepted, or rejected for a reason that a retry cannot change.
func (l *load) send(ctx context.Context, request sendFunc) (api.Build, error) {
	for {
		var b api.Build
		c, err := l.newClient(requestTimeout)
		if err == nil {
			callCtx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
			b, err = request(callCtx, c)
			cancel()
		}
		if p, ok := errors.AsType[*api.Problem](err); err == nil || ok && p.Status < http.StatusInternalServerError {
			return b, err
		}
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return b, errors.Join(ctx.Err(), err)
		}
	}
}

// asksForRetry reports whether an attempt ran all steps of checkpointPipeline and failed as intended.
func asksForRetry(a api.Attempt) bool { return a.Status == fsm.Failed && a.ExitCode == retryCode }

// awaitsRetry returns the job of a finished build that must be retried from its checkpoint, if there is one.
func awaitsRetry(req *buildRequest, b api.Build) (fsm.JobID, bool) {
	if req.pipeline != checkpointPipeline || req.retryOf != nil || b.Status != fsm.Failed {
		return fsm.JobID{}, false
	}
	for _, job := range b.Jobs {
		if slices.ContainsFunc(job.Attempts, asksForRetry) {
			return job.ID, true
		}
	}
	return fsm.JobID{}, false
}

// retryFromStep retries the job of a failed build from its checkpoint. If the job has none, it records that in failed
// and returns nil.
func (l *load) retryFromStep(ctx context.Context, failed *buildRequest, job fsm.JobID) (*buildRequest, error) {
	l.paused.RLock()
	defer l.paused.RUnlock()
	retry := &buildRequest{key: client.NewKey(), pipeline: failed.pipeline, retryOf: &job}
	retry.lifetime.from = failed.lifetime.from // a fault since then can have affected the checkpoint
	call := now()
	b, err := l.send(ctx, func(ctx context.Context, c *client.Client) (api.Build, error) {
		return c.RetryJobWith(ctx, job, api.JobRetry{FromStep: retryStep}, retry.key)
	})
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == api.CodeConflict {
		failed.rejected, failed.rejectedAt = err, time.Now()
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("retry job %s from step %s: %w", job, retryStep, err)
	}
	l.add(retry)
	l.record(retry, operation{kind: "create", call: call}, b)
	return retry, nil
}

// approveInterrupted approves the jobs that `narwhal recover` holds, because they can use their host. It leaves the
// retries to cancelHeldRetries. Other held jobs make the run fail.
func (l *load) approveInterrupted(ctx context.Context, c *client.Client) {
	approvals, _ := c.Approvals(ctx) // the caller tries again
	for _, a := range approvals {
		if a.Interrupted && a.Build.RetryOf == 0 {
			_, _ = c.Approve(ctx, a.Job)
		}
	}
}

// cancelHeldRetries cancels the checkpoint retries that are held for approval. `narwhal recover` holds them, because it
// deletes their checkpoints.
func (l *load) cancelHeldRetries(ctx context.Context) {
	l.mu.Lock()
	retries := slices.DeleteFunc(slices.Clone(l.requests), func(req *buildRequest) bool {
		return req.retryOf == nil || req.build == 0 || !req.lifetime.to.IsZero()
	})
	l.mu.Unlock()
	for _, req := range retries {
		b, _ := l.read(ctx, req)
		if slices.ContainsFunc(b.Jobs, func(j api.Job) bool { return j.Status == fsm.Held }) {
			req.rejected, req.rejectedAt = errors.New("its job was held"), time.Now()
			l.cancel(ctx, req)
		}
	}
}
