package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// artifactsError is returned when the artifacts of a needed job cannot be fetched.
type artifactsError struct {
	job     string
	err     error
	expired time.Time // zero unless the artifacts have expired
}

func (e artifactsError) Error() string {
	if !e.expired.IsZero() {
		return fmt.Sprintf("the artifacts of job %s expired at %s; rebuild the commit, or increase expire_in",
			e.job, e.expired.UTC().Format("2006-01-02 15:04:05 MST"))
	}
	return fmt.Sprintf("cannot fetch the artifacts of job %s: %v", e.job, e.err)
}

func (e artifactsError) Unwrap() error { return e.err }

// Cause returns CauseNodeLost, because the node that has the artifacts may return and a retry may then succeed. If
// the artifacts have expired, a retry cannot help and it returns CauseConfig.
func (e artifactsError) Cause() fsm.Cause {
	if !e.expired.IsZero() {
		return fsm.CauseConfig
	}
	return fsm.CauseNodeLost
}

// fetchArtifacts fetches the artifacts of the jobs that this job needs.
func (at *archiveTransfer) fetchArtifacts(ctx context.Context, t *executor.Task, logf logFunc) error {
	for i, job := range slices.Sorted(maps.Keys(t.Work.Artifacts)) {
		a := t.Work.Artifacts[job]
		file := fmt.Sprintf("artifacts-%d.tar.zst", i)
		err := at.stageBlob(ctx, t, a.Archive, file)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			lost := artifactsError{job: job, err: err}
			if errors.Is(err, ErrNoBlob) && a.ExpireAt.Before(at.now()) {
				lost.expired = a.ExpireAt
			}
			return lost
		}
		logf("artifacts of job %s: %d files, %d bytes", job, a.Files, a.Bytes)
		t.Restore = append(t.Restore, executor.Restore{Name: "artifacts of job " + job, Archive: file})
	}
	return nil
}

// shouldSaveArtifacts reports whether to save the artifacts of a job that ended with status s.
func shouldSaveArtifacts(on pipeline.RunOn, s fsm.Status) bool {
	switch {
	case s != fsm.Passed && s != fsm.Failed:
		return false
	case on == pipeline.Always:
		return true
	}
	return (on == pipeline.OnFailure) == (s == fsm.Failed)
}

// errNoArtifacts is returned when a job produced no artifacts.
var errNoArtifacts = errors.New("no artifacts")

// saveFailureCause classifies an error from saving artifacts. An oversized, unsafe or corrupt archive is the job's
// fault and would recur on any node. Other errors are the node's fault.
func saveFailureCause(err error) fsm.Cause {
	for _, jobErr := range []error{errNotRegular, archive.ErrTooLarge, archive.ErrUnsafe, archive.ErrCorrupt} {
		if errors.Is(err, jobErr) {
			return fsm.CauseConfig
		}
	}
	return fsm.CauseNodeLost
}

// collectArtifacts saves the job's artifacts. If the job passed but they cannot be saved, the outcome becomes
// Errored, because dependent jobs would lack their input.
func (at *archiveTransfer) collectArtifacts(ctx context.Context, t executor.Task, o fsm.Outcome, logf logFunc) fsm.Outcome {
	a, err := at.storeArtifacts(ctx, t, logf)
	switch {
	case err == nil:
		o.Artifacts = &a
	case errors.Is(err, errNoArtifacts):
		logf("artifacts: no files to save")
	case o.Status == fsm.Passed:
		return fsm.Outcome{
			Status: fsm.Errored, Cause: saveFailureCause(err),
			Message: fmt.Sprintf("the job passed, but its artifacts could not be saved: %v", err),
			Steps:   o.Steps, PeakMemory: o.PeakMemory, CPUTime: o.CPUTime, Tests: o.Tests, Summary: o.Summary,
		}
	default:
		logf("cannot save artifacts: %v", err)
	}
	return o
}

// unpackedRatio limits the unpacked size of artifacts, as a multiple of the archive size limit.
const unpackedRatio = 16

func (at *archiveTransfer) storeArtifacts(ctx context.Context, t executor.Task, logf logFunc) (a fsm.Artifacts, err error) {
	limit := at.limits.withDefaults().Artifacts
	f, err := openOutput(t, executor.ArtifactsFile, limit)
	if errors.Is(err, fs.ErrNotExist) {
		return a, errNoArtifacts
	}
	if err != nil {
		return a, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	// The job may have written the archive itself, so validate all of it before other jobs use it.
	files, bytes, err := archive.Count(ctx, f, archive.Limits{Bytes: limit * unpackedRatio})
	if err != nil {
		return a, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return a, err
	}
	a = fsm.Artifacts{Files: files, Bytes: bytes}
	if expire := t.Work.Spec.Artifacts.ExpireIn; expire > 0 {
		a.ExpireAt = at.now().Add(expire)
	}
	a.Archive, err = at.store(ctx, f, limit, logf)
	return a, err
}
