package runner

// A workflow's job uploads and downloads artifacts with actions. Its uploads become the named artifacts of one archive,
// each in a directory with its name. In narwhal.yml, that archive also has the files of the job's "artifacts".

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/pipeline"
)

// listArtifacts tells the supervisor which artifacts the job can download.
func listArtifacts(t *executor.Task) error {
	var all []channel.Artifact
	for _, a := range t.Work.Artifacts {
		for _, named := range a.Named {
			if named.ID != 0 { // the others are unpacked before the first step
				all = append(all, channel.Artifact{
					ID: named.ID, Name: named.Name, Bytes: named.Bytes, MediaType: named.MediaType, Digest: named.Digest,
				})
			}
		}
	}
	if len(all) == 0 {
		return nil
	}
	dir := filepath.Join(t.Dir, executor.InDir)
	err := os.MkdirAll(dir, 0o755) // readable by the container user; the parent is private
	if err == nil {
		err = channel.WriteJSON(dir, channel.ManifestFile, all)
	}
	if err != nil {
		return fmt.Errorf("write the list of artifacts: %w", err)
	}
	return nil
}

// fetchArtifact stages the archive that contains an artifact of the assignment.
func (s *channelServer) fetchArtifact(ctx context.Context, id uint64) (channel.Response, error) {
	for _, a := range s.task.Work.Artifacts {
		if !slices.ContainsFunc(a.Named, func(named fsm.NamedArtifact) bool { return named.ID == id }) {
			continue
		}
		file, err := s.stageArtifacts(ctx, a.Archive)
		if errors.Is(err, ErrNoBlob) {
			break
		}
		return channel.Response{Found: true, File: file}, err
	}
	return channel.Response{}, nil
}

// collectUploads saves the artifacts of a job with actions: the declared ones, and its uploads whatever its result is.
func (at *archiveTransfer) collectUploads(ctx context.Context, t executor.Task, o fsm.Outcome, logf logFunc) fsm.Outcome {
	var declared []pipeline.NamedArtifact
	if spec := t.Work.Spec.Artifacts; spec != nil {
		declared = artifactsToSave(spec, o.Status)
	}
	o.Artifacts, o.DeletedArtifacts = nil, nil // the job can write to the journal that has its outcome

	m, err := readOutputJSON[channel.Manifest](t, channel.ManifestFile, channel.MaxManifestSize)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = m.Check()
	}

	switch {
	case err != nil:
		return at.withoutArtifacts(t, o, fmt.Errorf("%w: the list of artifacts: %w", archive.ErrCorrupt, err), logf)
	case len(m.Uploaded) > 0:
		a, err := at.storeUploads(ctx, t, m.Uploaded, declared, logf)
		if err != nil {
			return at.withoutArtifacts(t, o, err, logf)
		}
		o.Artifacts = &a
	case len(declared) > 0:
		o = at.collectArtifacts(ctx, t, o, logf)
	}

	o.DeletedArtifacts = m.Deleted
	return o
}

// errMixedArtifacts is returned while a leader could be of a release that gives dependents no files of such an archive.
var errMixedArtifacts = errors.New(`a job can both upload with an action and have "artifacts" once all nodes are upgraded`)

// storeUploads merges the archives of the uploads and of the declared artifacts into one, and stores it on two nodes.
func (at *archiveTransfer) storeUploads(
	ctx context.Context, t executor.Task, uploads []channel.Artifact, declared []pipeline.NamedArtifact, logf logFunc,
) (fsm.Artifacts, error) {
	if len(declared) > 0 && t.Work.StateVersion < stateversion.SafeDefaults {
		return fsm.Artifacts{}, errMixedArtifacts
	}

	limit := at.limits.withDefaults().Artifacts
	merger := &uploadMerger{task: t, remaining: limit, roots: make(map[string]bool)}
	pr, pw := io.Pipe()
	var merging sync.WaitGroup
	merging.Go(func() {
		limits := archive.Limits{Bytes: limit * channel.UnpackedRatio}
		err := archive.Write(pw, limits, func(add func(archive.Entry, io.Reader) error) error {
			if err := merger.mergeDeclared(ctx, declared, add); err != nil {
				return err
			}
			return merger.merge(ctx, uploads, add)
		})
		pw.CloseWithError(err)
	})
	stored := limit + limit/8 // the merged archive can be larger than its parts
	merged := &io.LimitedReader{R: pr, N: stored + 1}
	blob, err := at.store(ctx, merged, stored, logf)
	_ = pr.Close() // it cannot fail
	merging.Wait()
	if merged.N == 0 {
		err = fmt.Errorf("%w: the archive exceeds the limit of %d bytes", archive.ErrTooLarge, limit)
	}
	a := merger.artifacts
	a.Archive = blob
	specs := slices.Clone(declared)
	for _, upload := range uploads {
		specs = append(specs, pipeline.NamedArtifact{Name: upload.Name, ExpireIn: upload.Retention})
	}
	if expire := longestExpiry(specs, &a); expire > 0 {
		a.ExpireAt = at.now().Add(expire)
		a.ExpireIn = expire
	}
	return a, err
}

// uploadMerger validates and counts the uploads while it copies them.
type uploadMerger struct {
	task      executor.Task
	remaining int64 // bytes of archives that the limit still allows
	artifacts fsm.Artifacts
	roots     map[string]bool // the first elements of the paths so far
}

// directoryFor returns the directory of an upload: its name, unless that is in use. An archive with two equal paths
// could not be unpacked as a whole.
func (m *uploadMerger) directoryFor(name string) string {
	for m.roots[name] {
		name += ".upload"
	}

	m.roots[name] = true
	return name
}

// mergeDeclared copies the files of the job's "artifacts". Each gets a name, by which dependents select them.
func (m *uploadMerger) mergeDeclared(
	ctx context.Context, specs []pipeline.NamedArtifact, add func(archive.Entry, io.Reader) error,
) error {
	if len(specs) == 0 {
		return nil
	}
	f, err := openOutput(m.task, executor.ArtifactsFile, m.remaining)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()

	a := &m.artifacts
	for _, spec := range specs {
		a.Named = append(a.Named, fsm.NamedArtifact{Name: cmp.Or(spec.Name, channel.DeclaredName)})
	}

	content := &io.LimitedReader{R: f, N: m.remaining}
	err = archive.Each(ctx, content, archive.Limits{}, func(e archive.Entry, content io.Reader) error {
		root, _, _ := strings.Cut(e.Path, "/")
		m.roots[root] = true

		e.Subsets = cmp.Or(e.Subsets, channel.DeclaredName)
		countEntry(a, e)
		return add(e, content)
	})

	a.Named = slices.DeleteFunc(a.Named, hasNoFiles)
	m.remaining = content.N
	return err
}

func (m *uploadMerger) merge(ctx context.Context, uploads []channel.Artifact, add func(archive.Entry, io.Reader) error) error {
	for _, upload := range uploads {
		f, err := openOutput(m.task, upload.File(), m.remaining)
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: the job has deleted the archive of artifact %d", archive.ErrCorrupt, upload.ID)
		}
		if err != nil {
			return err
		}
		content := &io.LimitedReader{R: f, N: m.remaining}
		dir := m.directoryFor(upload.Name)
		named := fsm.NamedArtifact{Name: upload.Name, ID: upload.ID, MediaType: upload.MediaType, Digest: upload.Digest}
		err = archive.Each(ctx, content, archive.Limits{}, func(e archive.Entry, content io.Reader) error {
			if e.Link != "" || !strings.HasPrefix(e.Path, upload.Name+"/") {
				return fmt.Errorf("%w: it is a link, or outside the artifact's directory", archive.ErrUnsafe)
			}
			if !e.Mode.IsDir() {
				named.Files, named.Bytes = named.Files+1, named.Bytes+e.Size
			}
			e.Path = dir + strings.TrimPrefix(e.Path, upload.Name)
			e.Subsets = upload.Subset()
			return add(e, content)
		})
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
		a := &m.artifacts
		a.Named, a.Files, a.Bytes = append(a.Named, named), a.Files+named.Files, a.Bytes+named.Bytes
		m.remaining = content.N
	}
	return nil
}
