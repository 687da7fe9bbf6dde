package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/pipeline"
)

// uploadJoiner validates and counts the archives that a job with uploads has left, while it copies them into one.
//
// The uploads then share one reference and one copy in storage. Each is a part with its own zstd frames, so a download
// unpacks only that part. The whole must stay one valid tar.zst, because workers of 211aa235 read it as such.
type uploadJoiner struct {
	task      executor.Task
	remaining int64 // bytes of archives that the limit still allows
	limits    archive.Limits

	files     []*os.File
	parts     []uploadPart
	roots     map[string]bool // the first elements of the paths so far
	artifacts fsm.Artifacts   // complete after join
}

// uploadPart is the archive of one upload, or of all declared artifacts.
type uploadPart struct {
	content *io.SectionReader
	upload  *channel.Artifact // nil for the declared artifacts
	dir     string            // of the upload's files
}

func newUploadJoiner(t executor.Task, limit int64) *uploadJoiner {
	return &uploadJoiner{
		task: t, remaining: limit, limits: archive.Limits{Bytes: limit * channel.UnpackedRatio}, roots: make(map[string]bool),
	}
}

func (j *uploadJoiner) close() {
	for _, f := range j.files {
		_ = f.Close() // nothing reads it again
	}
}

// open prepares the parts. The caller must call close, also after an error.
func (j *uploadJoiner) open(ctx context.Context, declared []pipeline.NamedArtifact, uploads []channel.Artifact) error {
	if err := j.openDeclared(ctx, declared); err != nil {
		return err
	}

	for _, upload := range uploads {
		if err := j.openUpload(ctx, upload); err != nil {
			return err
		}
	}
	return nil
}

// openDeclared adds the files of the job's "artifacts". Each gets a name, by which dependents select them.
func (j *uploadJoiner) openDeclared(ctx context.Context, specs []pipeline.NamedArtifact) error {
	if len(specs) == 0 {
		return nil
	}
	content, err := j.openOutput(executor.ArtifactsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	for _, spec := range specs {
		j.artifacts.Named = append(j.artifacts.Named, fsm.NamedArtifact{Name: cmp.Or(spec.Name, channel.DeclaredName)})
	}

	content, err = j.rewrite(ctx, content, func(e *archive.Entry) {
		root, _, _ := strings.Cut(e.Path, "/")
		j.roots[root] = true
		e.Subsets = cmp.Or(e.Subsets, channel.DeclaredName)
	})
	j.parts = append(j.parts, uploadPart{content: content})
	return err
}

// openUpload adds an upload. Its directory is its name, unless that is in use: an archive with two equal paths could not
// be unpacked as a whole.
func (j *uploadJoiner) openUpload(ctx context.Context, upload channel.Artifact) error {
	content, err := j.openOutput(upload.File())
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: the job has deleted the archive of artifact %d", archive.ErrCorrupt, upload.ID)
	}
	if err != nil {
		return err
	}

	dir := upload.Name
	for j.roots[dir] {
		dir += ".upload"
	}
	j.roots[dir] = true

	if dir != upload.Name {
		content, err = j.rewrite(ctx, content, func(e *archive.Entry) {
			if rest, ok := strings.CutPrefix(e.Path, upload.Name+"/"); ok {
				e.Path = dir + "/" + rest
			}
		})
	}
	j.parts = append(j.parts, uploadPart{content, &upload, dir})
	return err
}

func (j *uploadJoiner) openOutput(name string) (*io.SectionReader, error) {
	f, err := openOutput(j.task, name, j.remaining)
	if err != nil {
		return nil, err
	}

	content, err := j.keep(f)
	if err == nil {
		j.remaining -= content.Size()
	}
	return content, err
}

// keep returns the content of a file, which stays open until close.
func (j *uploadJoiner) keep(f *os.File) (*io.SectionReader, error) {
	j.files = append(j.files, f)
	size, err := f.Seek(0, io.SeekEnd)
	return io.NewSectionReader(f, 0, size), err
}

// rewrite returns a temporary copy of an archive, in which edit has changed the entries.
func (j *uploadJoiner) rewrite(ctx context.Context, r io.Reader, edit func(*archive.Entry)) (*io.SectionReader, error) {
	f, err := os.CreateTemp(j.task.Dir, "tmp-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(f.Name())

	err = archive.Write(f, j.limits, func(add func(archive.Entry, io.Reader) error) error {
		return archive.Each(ctx, r, archive.Limits{}, func(e archive.Entry, content io.Reader) error {
			edit(&e)
			return add(e, content)
		})
	})
	content, keepErr := j.keep(f)
	return content, errors.Join(err, keepErr)
}

// join writes the archive.
func (j *uploadJoiner) join(ctx context.Context, w io.Writer) error {
	var contents []*io.SectionReader
	for _, part := range j.parts {
		contents = append(contents, part.content)
	}

	totals := make([]fsm.Artifacts, len(j.parts))
	lengths, err := archive.Join(ctx, w, contents, j.limits, func(i int, e archive.Entry) error {
		if j.parts[i].upload == nil {
			countEntry(&j.artifacts, e)
			return nil
		}
		countEntry(&totals[i], e)
		return j.parts[i].check(e)
	})
	if err != nil {
		return err
	}

	a := &j.artifacts
	a.Named = slices.DeleteFunc(a.Named, hasNoFiles)
	var offset int64
	for i, part := range j.parts {
		if upload := part.upload; upload != nil {
			a.Named = append(a.Named, fsm.NamedArtifact{
				Name: upload.Name, ID: upload.ID, MediaType: upload.MediaType, Digest: upload.Digest,
				Files: totals[i].Files, Bytes: totals[i].Bytes, Offset: offset, Length: lengths[i],
			})
			a.Files += totals[i].Files
			a.Bytes += totals[i].Bytes
		}
		offset += lengths[i]
	}
	return nil
}

// check returns an error unless an entry belongs to the part's upload, and to no other artifact.
func (p uploadPart) check(e archive.Entry) error {
	if e.Link != "" || !strings.HasPrefix(e.Path, p.dir+"/") || e.Subsets != p.upload.Subset() {
		return fmt.Errorf("%w: it is a link, or is not in artifact %d", archive.ErrUnsafe, p.upload.ID)
	}
	return nil
}
