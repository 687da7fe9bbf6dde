package supervise

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/coverage"
	"github.com/codepr/narwhal/internal/job/jobpath"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/pipeline"
)

// saveTimeout limits the time to pack all of a job's caches and artifacts. It is separate from the job's timeout,
// which may already have expired.
const saveTimeout = 10 * time.Minute

// Saved describes a complete archive in OutDir.
type Saved struct {
	File  string `json:"file"`
	Key   string `json:"key,omitempty"` // cache key; empty for other archives
	Files int    `json:"files"`
	Bytes int64  `json:"bytes"` // total size of the files, uncompressed
}

// restore unpacks the job's caches, input artifacts and checkpoint. It runs before the first step.
func (r *run) restore(ctx context.Context) error {
	if r.reports != nil && (len(r.task.Restore) > 0 || r.task.Resume != nil) {
		defer r.reports.Restoring()()
	}

	if slices.ContainsFunc(r.task.Steps, func(s Step) bool { return s.Checkpoint }) {
		r.checkoutRefs = packedRefsDigest(r.task.Dir)
	}
	c, err := r.openCheckpoint(ctx)
	if err != nil {
		return err
	}
	if c == nil {
		return r.unpackAll(ctx, r.task.Restore)
	}
	defer c.file.Close()
	outside := slices.DeleteFunc(slices.Clone(r.task.Restore), func(spec Restore) bool { return inWorkspace(spec.Paths) })
	if err := r.unpackAll(ctx, outside); err != nil {
		return err
	}
	return r.restoreCheckpoint(ctx, c)
}

func (r *run) unpackAll(ctx context.Context, specs []Restore) error {
	for _, spec := range specs {
		err := r.unpack(ctx, spec)
		switch {
		case err == nil:
		case ctx.Err() != nil:
			return ctx.Err()
		case spec.Optional:
			r.log.Printf("%s could not be restored: %v", spec.Name, err)
		default:
			return fmt.Errorf("%s could not be restored: %w", spec.Name, err)
		}
	}
	return nil
}

func (r *run) unpack(ctx context.Context, spec Restore) error {
	start := time.Now()
	opts := archive.UnpackOptions{Places: r.places(), Paths: spec.Paths, Subsets: spec.Names}
	unpack := r.unpackFile
	if spec.Optional { // a cache
		unpack = r.restoreCache
	}

	sum, err := unpack(ctx, filepath.Base(spec.Archive), opts)
	if err != nil {
		return err
	}
	r.log.Printf("restored %s: %s in %s", spec.Name, formatSummary(sum), time.Since(start).Round(time.Millisecond))
	return nil
}

// unpackFile unpacks an archive in InDir.
func (r *run) unpackFile(ctx context.Context, name string, opts archive.UnpackOptions) (archive.Summary, error) {
	file, err := os.Open(filepath.Join(r.dir, InDir, name))
	if err != nil {
		return archive.Summary{}, err
	}
	defer func() { _ = file.Close() }()

	// Links that point outside are allowed: the archive comes from another job, and this job could create the same
	// links itself.
	opts.OutsideLinks = true
	return archive.Unpack(ctx, file, opts)
}

func (r *run) places() archive.Places {
	return archive.Places{Root: r.task.Dir, Home: lookupEnv(r.host.env, "HOME")}
}

// save packs the job's caches and artifacts. It returns the job's result, which changes if required artifacts cannot
// be saved.
func (r *run) save(ctx context.Context, res exitResult) exitResult {
	anyStepRan := slices.ContainsFunc(r.results, func(s fsm.StepResult) bool { return s.Status != fsm.Skipped })
	switch {
	case ctx.Err() != nil && passed(res) && r.mustSaveArtifacts():
		return stoppedResult(ctx) // dependent jobs would find no artifacts
	case ctx.Err() != nil || res.status == fsm.Canceled || !anyStepRan:
		return res // do not delay a cancellation; a job that ran no step has no output
	}
	defer r.saveDetectedReports(ctx) // last, when the result is final

	saveCtx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	if passed(res) {
		for _, c := range r.task.Caches {
			if _, err := os.Lstat(c.OnlyIf); c.OnlyIf != "" && err != nil {
				continue
			}
			if r.restored > 0 && !inWorkspace(c.Paths) { // later builds would get an incomplete cache
				r.log.Printf("%s is not saved: it lacks the files of the restored steps", c.Name)
				continue
			}
			opts := archive.PackOptions{Places: r.places(), Paths: c.Paths, HardLinks: true, Cache: true}
			sum, err := r.pack(saveCtx, c.Name, c.File, c.Key, r.task.CacheLimit, opts)
			if err != nil {
				r.log.Printf("%s could not be saved: %v", c.Name, err)
			}
			reportOmissions(r.log.Printf, c.Name, sum)
		}
	}
	err := r.saveArtifacts(saveCtx, passed(res))
	switch {
	case err == nil:
		return res
	case ctx.Err() != nil && passed(res):
		return stoppedResult(ctx)
	case passed(res) && (errors.Is(err, archive.ErrTooLarge) || errors.Is(err, archive.ErrOutsideLink)):
		return configError("%v", err)
	case passed(res):
		return internalError("%v", err)
	}
	r.warnf("%v", err)
	return res
}

// mustSaveArtifacts reports whether other jobs may depend on this job's artifacts if it passes.
func (r *run) mustSaveArtifacts() bool {
	a := r.task.Artifacts
	return a != nil && len(a.subsets(true)) > 0
}

// subsets returns the files to save after the steps have passed or failed. Artifacts without a name are one subset.
func (a *Artifacts) subsets(success bool) (subsets []archive.Subset) {
	if len(a.Paths) > 0 && shouldRun(a.When, !success) {
		subsets = append(subsets, archive.Subset{Paths: a.Paths, Exclude: a.Exclude})
	}
	for _, named := range a.Named {
		if shouldRun(named.When, !success) {
			subsets = append(subsets, archive.Subset{Name: named.Name, Paths: named.Paths, Exclude: named.Exclude})
		}
	}
	return subsets
}

func (r *run) saveArtifacts(ctx context.Context, success bool) error {
	a := r.task.Artifacts
	if a == nil {
		return nil
	}
	var errs []error
	if a.JUnitFile != "" && len(a.JUnit) > 0 {
		errs = append(errs, r.saveReports(ctx, "test reports", a.JUnitFile, a.JUnit, success))
	}
	if len(a.Coverage) > 0 {
		errs = append(errs, r.saveReports(ctx, "coverage reports", coverage.ArchiveFile, a.Coverage, success))
	}
	if subsets := a.subsets(success); a.File != "" && len(subsets) > 0 {
		opts := archive.PackOptions{Places: r.places(), Subsets: subsets}
		sum, err := r.pack(ctx, "artifacts", a.File, "", r.task.ArtifactsLimit, opts)
		reportOmissions(r.logOrWarn(success), "artifacts", sum) // a failed step explains missing files
		if success && err == nil && sum.Files+len(sum.Missing) == 0 {
			r.warnf("artifacts: the paths match only empty directories or excluded files; correct them")
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (r *run) saveReports(ctx context.Context, name, file string, paths []string, success bool) error {
	sum, err := r.pack(ctx, name, file, "", r.task.ArtifactsLimit, archive.PackOptions{Places: r.places(), Paths: paths})
	// The paths of reports are often alternatives, and a copy of a parallel job can get no tests.
	parallel := lookupEnv(r.task.Env, pipeline.ParallelTotalVariable) != ""
	reportOmissions(r.logOrWarn(success && sum.Files == 0 && !parallel), name, sum)
	return err
}

func (r *run) logOrWarn(warn bool) func(format string, args ...any) {
	if warn {
		return r.warnf
	}
	return r.log.Printf
}

// reportOmissions reports the paths whose files are not in an archive.
func reportOmissions(printf func(format string, args ...any), name string, sum archive.Summary) {
	for _, path := range sum.Missing {
		printf("%s: no files match %s; correct or remove the path", name, path)
	}
	for _, warning := range sum.Warnings {
		printf("%s: %s", name, warning)
	}
}

// pack creates one archive. The file appears under its final name only when it is complete. An empty archive is not
// kept.
func (r *run) pack(
	ctx context.Context, name, file, key string, limit int64, opts archive.PackOptions,
) (archive.Summary, error) {
	start := time.Now()
	path := filepath.Join(r.dir, OutDir, filepath.Base(file))
	// In a container, a link reaches only files that the job can read anyway. Elsewhere this code
	// runs in the node's own process.
	opts.FollowLinks = r.host.inContainer()
	sum, err := packFile(ctx, path, limit, opts)
	if errors.Is(err, archive.ErrOutsideLink) {
		return sum, fmt.Errorf("save %s: %w; such links are followed only in a container, so copy the files into the workspace", name, err)
	}
	if err != nil {
		return sum, fmt.Errorf("save %s: %w", name, err)
	}
	for _, path := range sum.Skipped[:min(len(sum.Skipped), maxSkipped)] {
		r.log.Printf("%s: skipped %s, which cannot be archived", name, path)
	}
	if sum.Files == 0 {
		return sum, nil
	}
	if err := r.checkPortable(name, path, opts); err != nil {
		return sum, errors.Join(err, os.Remove(path))
	}

	r.log.Printf("saved %s: %s in %s", name, formatSummary(sum), time.Since(start).Round(time.Millisecond))
	saved := &Saved{File: file, Key: key, Files: sum.Files, Bytes: sum.Bytes}
	return sum, r.journal.Append(Record{Kind: RecordSaved, Saved: saved})
}

// checkPortable rejects a cache that would break other jobs. It only warns about artifacts, which may be for a download.
func (r *run) checkPortable(name, file string, opts archive.PackOptions) error {
	isReport := !opts.Cache && len(opts.Subsets) == 0
	if isReport || r.host.inContainer() {
		return nil
	}

	dir, err := filepath.Abs(r.dir)
	if err != nil {
		return err
	}
	if opts.Cache {
		return jobpath.CheckCache(file, dir)
	}

	entry, err := jobpath.Find(file, dir)
	if entry != "" {
		r.warnf("%s: %s contains this job's path, so it does not work in other jobs of the process executor; "+
			"create it in the job that uses it, or run both on a node with Docker", name, entry)
	}
	return err
}

// maxSkipped is the maximum number of skipped files that are listed in the job log.
const maxSkipped = 10

func packFile(ctx context.Context, path string, limit int64, opts archive.PackOptions) (sum archive.Summary, err error) {
	part := path + ".part"
	out, err := os.OpenFile(part, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o666)
	if err != nil {
		return sum, err
	}
	defer func() {
		if err != nil || sum.Files == 0 {
			_ = os.Remove(part)
		}
	}()
	sum, err = archive.Pack(ctx, &limitedWriter{w: out, remaining: limit, limit: limit}, opts)
	if err == nil && sum.Files > 0 {
		err = out.Sync() // the host may crash after the job passes and before replication
	}
	if err = errors.Join(err, out.Close()); err != nil || sum.Files == 0 {
		return sum, err
	}
	return sum, os.Rename(part, path)
}

var errArchiveLimit = fmt.Errorf("%w: the archive exceeds this node's limit", archive.ErrTooLarge)

// limitedWriter fails after limit bytes, so that a job's archives cannot fill the node's disk. A limit of 0 means no
// limit.
type limitedWriter struct {
	w                io.Writer
	remaining, limit int64
}

func (w *limitedWriter) Write(p []byte) (int, error) {
	if w.limit > 0 {
		if w.remaining -= int64(len(p)); w.remaining < 0 {
			return 0, fmt.Errorf("%w of %s; list fewer paths or exclude files that are not needed",
				errArchiveLimit, display.Bytes(w.limit))
		}
	}
	return w.w.Write(p)
}

func formatSummary(sum archive.Summary) string {
	return display.Count(sum.Files, "file") + ", " + display.Bytes(sum.Bytes)
}
