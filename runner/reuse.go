package runner

// This file lets a job with "reuse" take the result of an earlier job. reuse_inputs.go collects its inputs.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/runner/internal/reuse"
)

// Results is the replicated index of the results of jobs with "reuse".
type Results interface {
	// FindResult is like fsm.State.JobResult, so the result may have another key.
	FindResult(ctx context.Context, repo string, scopes []string, name, key string) (fsm.JobResult, bool, error)
}

// reuseResult returns the job's outcome if it can take the result of an earlier job. Otherwise the job must run, and its
// log says why. err is set only if the commit cannot be fetched or the attempt was stopped. The caller must call
// release after it has started the job, also after an error.
func (r *Runner) reuseResult(
	a *attempt, t *executor.Task, sysLog *systemLog,
) (reused *fsm.Outcome, release func(), err error) {
	release = func() {}
	if a.work.Spec.Reuse == nil || len(a.work.ResultScopes) == 0 || r.cfg.Results == nil {
		return nil, release, nil
	}
	if len(a.work.Checkpoints) > 0 { // the restored steps may have run in another version of the image
		sysLog.logf("reuse: the job has a checkpoint, so it neither reuses nor stores a result")
		return nil, release, nil
	}
	commit, err := r.inputCommit(a, sysLog)
	if err != nil {
		return nil, release, err
	}
	in := r.knownInputs(t)
	if in.Files, err = r.inputFiles(a, commit); err == nil {
		in.Artifacts, err = r.archives.inputDigests(a.prepCtx, &a.work)
	}
	if resolver, ok := r.cfg.Executor.(imageResolver); ok && err == nil {
		in.Images, release, err = resolver.ResolveImages(a.prepCtx, t)
	}
	if err == nil {
		reused, err = r.reuseByInputs(a, *t, in, sysLog.logf)
	}
	if err != nil && a.prepCtx.Err() == nil {
		sysLog.logf("warning: reuse: the job runs, and no later job can reuse its result: %v", err)
	}
	return reused, release, a.prepCtx.Err()
}

// reuseByInputs returns the outcome of an earlier job with the same inputs. If there is none, it returns nil and
// prepares the report that stores the job's own result.
func (r *Runner) reuseByInputs(a *attempt, t executor.Task, in *reuse.Inputs, logf logFunc) (*fsm.Outcome, error) {
	key, err := in.Key()
	if err != nil {
		return nil, err
	}
	logf("reuse: input key %.12s, from %s", key.Digest, describeInputs(in))
	result, miss := r.findResult(a, key)
	if miss == nil {
		var o fsm.Outcome
		if o, miss = r.archives.reusedOutcome(a.prepCtx, t, &result, logf); miss == nil {
			logf("reuse: reused the result of job %s, which passed with the same inputs; to run the job, use `narwhal retry %s`",
				result.Job, a.ref.Job)
			return &o, nil
		}
	}
	if a.prepCtx.Err() == nil {
		logf("reuse: the job runs: %v", miss)
	}
	return nil, writeReuseReport(t.Dir, fsm.ReuseReport{Scope: a.work.ResultScopes[0], Key: key.Digest, Inputs: key.Parts})
}

// findResult returns the result that the job may reuse, or an error that tells the user why there is none.
func (r *Runner) findResult(a *attempt, key reuse.Key) (fsm.JobResult, error) {
	w := &a.work
	if w.MustRun {
		return fsm.JobResult{}, errors.New("a retry never reuses a result")
	}
	result, found, err := r.cfg.Results.FindResult(a.prepCtx, w.Commit.Repo, w.ResultScopes, w.Name, key.Digest)
	switch {
	case err != nil:
		err = fmt.Errorf("cannot look up earlier results: %w", err)
	case !found:
		err = errors.New("no earlier result is available to this build")
	case result.Key != key.Digest:
		err = fmt.Errorf("inputs that differ from job %s: %s", result.Job, strings.Join(key.Changed(result.Inputs), ", "))
	case result.Failed:
		err = fmt.Errorf("job %s had the same inputs, but one of its steps failed", result.Job)
	}
	return result, err
}

// reusedOutcome returns the outcome of a job that takes a result. The artifacts are verified, stored on two nodes and
// given a new expiry time, as if the job had produced them.
func (at *archiveTransfer) reusedOutcome(
	ctx context.Context, t executor.Task, result *fsm.JobResult, logf logFunc,
) (fsm.Outcome, error) {
	o := fsm.Outcome{
		Status: fsm.Passed, Steps: result.Steps, Tests: result.Tests, Outputs: result.Outputs, Summary: result.Summary,
		LiteralOutputs: result.LiteralOutputs, Warnings: result.Warnings, Coverage: result.Coverage,
		Generated: result.Generated, Reuse: &fsm.ReuseReport{Scope: result.Scope, Key: result.Key, From: &result.Job},
	}
	if result.Artifacts == nil {
		return o, nil
	}
	old := result.Artifacts
	if _, err := at.blobs.Path(ctx, old.Archive); err != nil {
		return fsm.Outcome{}, fmt.Errorf("job %s had the same inputs, but its artifacts are unavailable: %w", result.Job, err)
	}
	o.Artifacts = &fsm.Artifacts{
		Archive: at.replicate(ctx, old.Archive.Digest, old.Archive.Size, logf),
		Files:   old.Files, Bytes: old.Bytes, Named: old.Named,
	}
	if spec := t.Work.Spec.Artifacts; spec != nil {
		if expire := longestExpiry(artifactsToSave(spec, fsm.Passed), old); expire > 0 {
			o.Artifacts.ExpireAt = at.now().Add(expire)
			o.Artifacts.ExpireIn = expire
		}
	}
	return o, ctx.Err()
}

// reuseReportFile holds the input key of a running job, so that it survives a restart of the node. Without the file,
// the job's result is not stored.
const reuseReportFile = "reuse.json"

func writeReuseReport(dir string, report fsm.ReuseReport) error {
	data, err := json.Marshal(report)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, reuseReportFile), data, 0o600)
}

// readReuseReport returns nil if the attempt has no readable report.
func readReuseReport(t executor.Task) *fsm.ReuseReport {
	if t.Work.Spec.Reuse == nil {
		return nil
	}
	var report fsm.ReuseReport
	data, err := os.ReadFile(filepath.Join(t.Dir, reuseReportFile))
	if err != nil || json.Unmarshal(data, &report) != nil {
		return nil
	}
	return &report
}

func discardReuseReport(dir string) error {
	if err := os.Remove(filepath.Join(dir, reuseReportFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
