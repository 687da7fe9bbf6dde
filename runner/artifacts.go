package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/link"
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
	overlaps := newOverlapFinder()
	for i, job := range slices.Sorted(maps.Keys(t.Work.Artifacts)) {
		a := t.Work.Artifacts[job]
		if a.Uploaded() != nil { // an action downloads them
			continue
		}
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
		names := t.Work.ArtifactNames[job]
		if len(names) == 0 {
			logf("artifacts of job %s: %s, %d bytes", job, display.Count(a.Files, "file"), a.Bytes)
		}
		for _, name := range names {
			named, _ := a.Find(name)
			logf("artifact %s of job %s: %s, %d bytes", name, job, display.Count(named.Files, "file"), named.Bytes)
		}
		t.Restore = append(t.Restore, executor.Restore{Name: "artifacts of job " + job, Archive: file, Names: names})
		if len(t.Work.Artifacts) > 1 {
			if err := overlaps.add(ctx, filepath.Join(t.Dir, executor.InDir, file), job, names); err != nil {
				logf("cannot compare the artifacts of job %s: %v", job, err) // if they are damaged, restoring them fails
			}
		}
	}
	for _, o := range overlaps.found {
		at.warnf(*t, logf, "%s", o.describe(t.Mask().String))
	}
	return ctx.Err()
}

// logMissingArtifacts names the artifacts that the job has selected and that no dependency has saved.
func logMissingArtifacts(w *link.Work, logf logFunc) {
	received := slices.Concat(slices.Collect(maps.Values(w.ArtifactNames))...)
	for _, job := range slices.Sorted(maps.Keys(w.Spec.NeedOptions)) {
		for _, name := range w.Spec.NeedOptions[job].Artifacts {
			if !slices.Contains(received, name) {
				logf("artifact %s of job %s: no files were saved", name, job)
			}
		}
	}
}

// artifactsToSave returns the artifacts of a job that ended with status s. Artifacts without a name are one entry.
func artifactsToSave(spec *pipeline.Artifacts, s fsm.Status) []pipeline.NamedArtifact {
	all := slices.Clone(spec.Named)
	if len(spec.Paths) > 0 {
		all = append(all, pipeline.NamedArtifact{When: spec.When, ExpireIn: spec.ExpireIn})
	}
	return slices.DeleteFunc(all, func(a pipeline.NamedArtifact) bool { return !shouldSaveArtifacts(a.When, s) })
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
	for _, jobErr := range []error{errNotRegular, errMixedArtifacts, archive.ErrTooLarge, archive.ErrUnsafe, archive.ErrCorrupt} {
		if errors.Is(err, jobErr) {
			return fsm.CauseConfig
		}
	}
	return fsm.CauseNodeLost
}

// collectArtifacts saves the job's artifacts.
func (at *archiveTransfer) collectArtifacts(ctx context.Context, t executor.Task, o fsm.Outcome, logf logFunc) fsm.Outcome {
	a, err := at.storeArtifacts(ctx, t, artifactsToSave(t.Work.Spec.Artifacts, o.Status), logf)
	switch {
	case err == nil:
		o.Artifacts = &a
	case errors.Is(err, errNoArtifacts):
		logf("artifacts: no files to save")
	default:
		return at.withoutArtifacts(t, o, err, logf)
	}
	return o
}

// withoutArtifacts returns the outcome of a job whose artifacts cannot be saved. If the job passed, it becomes Errored,
// because dependent jobs would lack their input.
func (at *archiveTransfer) withoutArtifacts(t executor.Task, o fsm.Outcome, err error, logf logFunc) fsm.Outcome {
	if o.Status != fsm.Passed {
		at.warnf(t, logf, "cannot save artifacts: %v", err)
		return o
	}
	return fsm.Outcome{
		Status: fsm.Errored, Cause: saveFailureCause(err),
		Message: fmt.Sprintf("the job passed, but its artifacts could not be saved: %v", err),
		Steps:   o.Steps, PeakMemory: o.PeakMemory, CPUTime: o.CPUTime, Tests: o.Tests, Summary: o.Summary,
		Outputs: o.Outputs, LiteralOutputs: o.LiteralOutputs, Warnings: o.Warnings, Coverage: o.Coverage,
	}
}

// unpackedRatio limits the unpacked size of artifacts, as a multiple of the archive size limit.
const unpackedRatio = 16

func (at *archiveTransfer) storeArtifacts(
	ctx context.Context, t executor.Task, specs []pipeline.NamedArtifact, logf logFunc,
) (a fsm.Artifacts, err error) {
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
	if a, err = countArtifacts(ctx, f, specs, archive.Limits{Bytes: limit * unpackedRatio}); err != nil {
		return a, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return a, err
	}
	if expire := longestExpiry(specs, &a); expire > 0 {
		a.ExpireAt = at.now().Add(expire)
		a.ExpireIn = expire
	}
	a.Archive, err = at.store(ctx, f, limit, logf)
	return a, err
}

// countArtifacts reads a whole archive, and returns its totals and those of each name in specs that has files.
func countArtifacts(
	ctx context.Context, r io.Reader, specs []pipeline.NamedArtifact, limits archive.Limits,
) (a fsm.Artifacts, err error) {
	for _, spec := range specs {
		if spec.Name != "" {
			a.Named = append(a.Named, fsm.NamedArtifact{Name: spec.Name})
		}
	}
	err = archive.Each(ctx, r, limits, func(e archive.Entry, _ io.Reader) error {
		countEntry(&a, e)
		return nil
	})
	a.Named = slices.DeleteFunc(a.Named, hasNoFiles)
	return a, err
}

// countEntry adds an entry to the totals of a, and to those of its names.
func countEntry(a *fsm.Artifacts, e archive.Entry) {
	if e.Mode.IsDir() {
		return
	}

	a.Files++
	a.Bytes += e.Size
	for i := range a.Named {
		if named := &a.Named[i]; e.In([]string{named.Name}) {
			named.Files++
			named.Bytes += e.Size
		}
	}
}

func hasNoFiles(named fsm.NamedArtifact) bool { return named.Files == 0 }

// longestExpiry returns how long to keep an archive, so that none of the artifacts in it is deleted early. Zero means
// the cluster's retention.
func longestExpiry(specs []pipeline.NamedArtifact, saved *fsm.Artifacts) (longest time.Duration) {
	for _, spec := range specs {
		if _, hasFiles := saved.Find(spec.Name); spec.Name != "" && !hasFiles {
			continue
		}
		if spec.ExpireIn == 0 {
			return 0
		}
		longest = max(longest, spec.ExpireIn)
	}
	return longest
}
