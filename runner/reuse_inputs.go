package runner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/runner/internal/reuse"
)

// fileLister is a Checkout that can list the files of a commit without a workspace.
type fileLister interface {
	ListFiles(ctx context.Context, c fsm.Commit, visit func(path, mode, object string)) error
	ReadBlob(ctx context.Context, c fsm.Commit, object string) ([]byte, error)
}

// imageResolver is an Executor that runs jobs in images. See executor.Docker.ResolveImages.
type imageResolver interface {
	ResolveImages(ctx context.Context, t *executor.Task) (ids map[string]string, release func(), err error)
}

var _ imageResolver = (*executor.Docker)(nil)

// knownInputs returns the inputs that need no I/O.
func (r *Runner) knownInputs(t *executor.Task) *reuse.Inputs {
	platform := r.cfg.Node.Executor + " " + runtime.GOOS + "/" + runtime.GOARCH
	if t.Work.Engine { // tests may be skipped without one
		platform += " engine"
	}
	return &reuse.Inputs{Work: &t.Work, Builtin: t.BuiltinVariables(), Platform: platform}
}

// inputCommit fetches and returns the commit that has the job's input files. It fetches nothing if there are none.
func (r *Runner) inputCommit(a *attempt, sysLog *systemLog) (fsm.Commit, error) {
	if len(a.work.Spec.Reuse.Paths) == 0 {
		return a.work.Commit, nil
	}
	if err := r.fetch(a, sysLog); err != nil {
		return fsm.Commit{}, err
	}
	return r.workspaceCommit(a, &systemLog{}) // the checkout logs the merge
}

func (r *Runner) inputFiles(a *attempt, c fsm.Commit) ([]reuse.File, error) {
	if len(a.work.Spec.Reuse.Paths) == 0 {
		return nil, nil
	}
	git, ok := r.cfg.Checkout.(fileLister)
	if !ok {
		return nil, errors.New("this runner's Checkout cannot list files")
	}
	var all []reuse.File
	err := git.ListFiles(a.prepCtx, c, func(path, mode, object string) {
		all = append(all, reuse.File{Path: path, Mode: mode, Object: object})
	})
	if err != nil {
		return nil, err
	}
	return reuse.SelectFiles(a.work.Spec, all, func(link reuse.File) (string, error) {
		target, err := git.ReadBlob(a.prepCtx, c, link.Object)
		return string(target), err
	})
}

// inputDigests fetches the artifacts that the job receives, and returns a digest of their files by job name.
func (at *archiveTransfer) inputDigests(ctx context.Context, w *link.Work) (map[string]string, error) {
	digests := make(map[string]string, len(w.Artifacts))
	for job, artifacts := range w.Artifacts {
		digest, err := at.inputDigest(ctx, artifacts, w.ArtifactNames[job])
		if err != nil {
			return nil, fmt.Errorf("read the artifacts of job %s: %w", job, err)
		}
		digests[job] = digest
	}
	return digests, nil
}

func (at *archiveTransfer) inputDigest(ctx context.Context, a fsm.Artifacts, names []string) (string, error) {
	path, err := at.blobs.Path(ctx, a.Archive)
	if err != nil {
		return "", err
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return reuse.ArchiveDigest(ctx, f, names, archive.Limits{Bytes: at.limits.withDefaults().Artifacts * unpackedRatio})
}

// describeInputs lists the inputs for the job log.
func describeInputs(in *reuse.Inputs) string {
	all := []string{"the job's definition"}
	count := func(n int, noun string) {
		if n > 0 {
			all = append(all, display.Count(n, noun))
		}
	}
	count(len(in.Files), "file")
	count(len(in.Images), "image")
	count(len(in.Work.Secrets), "secret")
	count(len(in.Artifacts), "artifact archive")
	return strings.Join(append(all, slices.Sorted(maps.Keys(in.NamedVariables()))...), ", ")
}
