package runner

// A workflow's job uploads and downloads artifacts with actions. Its uploads become the named artifacts of one archive,
// each in a directory with its name, and in a part that can be read by itself. In narwhal.yml, that archive also has
// the files of the job's "artifacts".

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/backoff"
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
				all = append(all, describeUpload(named))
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

func describeUpload(named fsm.NamedArtifact) channel.Artifact {
	return channel.Artifact{
		ID: named.ID, Name: named.Name, Bytes: named.Bytes, MediaType: named.MediaType, Digest: named.Digest,
		Offset: named.Offset, Length: named.Length,
	}
}

// fetchArtifact stages an artifact of the assignment.
func (s *channelServer) fetchArtifact(ctx context.Context, id uint64) (channel.Response, error) {
	for _, a := range s.task.Work.Artifacts {
		i := slices.IndexFunc(a.Named, func(named fsm.NamedArtifact) bool { return named.ID == id })
		if i < 0 {
			continue
		}

		file, err := s.stageArtifact(ctx, a.Archive, describeUpload(a.Named[i]))
		if errors.Is(err, ErrNoBlob) {
			break
		}
		return channel.Response{Found: true, File: file}, err
	}
	return channel.Response{}, nil
}

// stageArtifact places an archive with only the artifact a in the input directory, and returns its name. The stored
// archive can also have artifacts that their run has deleted, which a job of another run must not read.
func (s *channelServer) stageArtifact(ctx context.Context, stored fsm.Blob, a channel.Artifact) (file string, err error) {
	file = fmt.Sprintf("artifact-%s-%d", filepath.Base(stored.Digest), a.ID)
	if _, err := os.Lstat(filepath.Join(s.inDir(), file)); err == nil {
		return file, nil
	}

	in, err := s.openArtifacts(ctx, stored)
	if err != nil {
		return "", err
	}
	defer in.Close()

	out, err := os.CreateTemp(s.inDir(), "tmp-")
	if err != nil {
		return "", err
	}
	defer os.Remove(out.Name())

	if err := errors.Join(copyArtifact(ctx, out, in, a), out.Close()); err != nil {
		return "", err
	}
	return file, channel.Publish(out.Name(), filepath.Join(s.inDir(), file))
}

// openArtifacts opens a stored archive. Blobs.Path may hash the whole file, so the attempt calls it again only if the
// file has been evicted.
func (s *channelServer) openArtifacts(ctx context.Context, stored fsm.Blob) (*os.File, error) {
	if f, err := os.Open(s.verified[stored.Digest]); err == nil {
		return f, nil
	}

	path, err := s.awaitBlob(ctx, stored)
	if err != nil {
		return nil, err
	}
	if s.verified == nil {
		s.verified = make(map[string]string)
	}
	s.verified[stored.Digest] = path
	return os.Open(path)
}

// maxBucketWait limits how long a running step waits for a bucket that is down.
const maxBucketWait = 30 * time.Minute

// awaitBlob is Blobs.Path for a step, whose job cannot return to the queue during an outage of the bucket.
func (s *channelServer) awaitBlob(ctx context.Context, b fsm.Blob) (string, error) {
	path, err := s.blobs.Path(ctx, b)
	if errors.Is(err, failedstart.ErrOutage) {
		s.logf("waiting for the bucket: %v", err)
	}

	deadline := time.Now().Add(maxBucketWait)
	for errors.Is(err, failedstart.ErrOutage) && time.Now().Before(deadline) && backoff.Sleep(ctx, failedstart.RetryInterval) {
		path, err = s.blobs.Path(ctx, b)
	}
	return path, err
}

// copyArtifact writes an archive with one artifact of a stored archive.
func copyArtifact(ctx context.Context, out, stored *os.File, a channel.Artifact) error {
	if a.Length == 0 {
		return archive.Filter(ctx, out, stored, []string{a.Name}, archive.Limits{})
	}

	if _, err := stored.Seek(a.Offset, io.SeekStart); err != nil {
		return err
	}
	_, err := io.Copy(out, archive.Part(io.LimitReader(stored, a.Length))) // the kernel copies the part
	return err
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

// storeUploads joins the archives of the uploads and of the declared artifacts, and stores the result on two nodes.
func (at *archiveTransfer) storeUploads(
	ctx context.Context, t executor.Task, uploads []channel.Artifact, declared []pipeline.NamedArtifact, logf logFunc,
) (fsm.Artifacts, error) {
	if len(declared) > 0 && t.Work.StateVersion < stateversion.SafeDefaults {
		return fsm.Artifacts{}, errMixedArtifacts
	}

	limit := at.limits.withDefaults().Artifacts
	joiner := newUploadJoiner(t, limit)
	defer joiner.close()
	if err := joiner.open(ctx, declared, uploads); err != nil {
		return fsm.Artifacts{}, err
	}

	pr, pw := io.Pipe()
	var joining sync.WaitGroup
	joining.Go(func() { pw.CloseWithError(joiner.join(ctx, pw)) })
	stored := limit + limit/8 // the joined archive can be larger than its parts
	joined := &io.LimitedReader{R: pr, N: stored + 1}
	blob, err := at.store(ctx, joined, stored, logf)
	_ = pr.Close() // it cannot fail
	joining.Wait()
	if joined.N == 0 {
		err = fmt.Errorf("%w: the archive exceeds the limit of %d bytes", archive.ErrTooLarge, limit)
	}

	a := joiner.artifacts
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
