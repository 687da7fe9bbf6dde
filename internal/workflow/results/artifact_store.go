package results

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sync/singleflight"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// artifactStore holds the artifacts that a job sees: those of earlier jobs, and its own. All protocols share it.
type artifactStore struct {
	Config
	scratch *scratch
	earlier []channel.Artifact

	converting singleflight.Group
	zips       table[string, *zipFile]

	mu       sync.Mutex
	manifest channel.Manifest
	sizes    map[uint64]int64 // of the archives of manifest.Uploaded
	lastID   uint64
}

func newArtifactStore(cfg Config, files *scratch) (*artifactStore, error) {
	earlier, err := channel.ReadJSON[[]channel.Artifact](cfg.Node.In, channel.ManifestFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the list of artifacts: %w", err)
	}
	s := &artifactStore{Config: cfg, scratch: files, earlier: earlier, sizes: make(map[uint64]int64)}
	for _, a := range earlier { // another node's clock may be ahead
		s.lastID = max(s.lastID, a.ID)
	}
	return s, nil
}

// list returns the artifacts with a name, or all if name is empty, oldest first. Several jobs can use one name.
func (s *artifactStore) list(name string) []channel.Artifact {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.DeleteFunc(slices.Concat(s.earlier, s.manifest.Uploaded), func(a channel.Artifact) bool {
		return name != "" && a.Name != name || slices.Contains(s.manifest.Deleted, a.ID)
	})
	slices.SortFunc(all, func(a, b channel.Artifact) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// newest returns the newest artifact of each name in a result of list, newest first. GitHub rejects a name that a
// parallel job has used, but a job here does not see the artifacts of jobs that are still running. The conflict is
// therefore reported when it has an effect.
func (s *artifactStore) newest(all []channel.Artifact) (kept []channel.Artifact) {
	listed := make(map[string]bool)
	for _, a := range slices.Backward(all) {
		if listed[a.Name] {
			s.Warnf("parallel jobs have uploaded artifacts named %s, and only the last one is used; give each its own name", a.Name)
			continue
		}

		listed[a.Name] = true
		kept = append(kept, a)
	}
	return kept
}

// addFile adds a file or a directory to an artifact. Its path is relative to the artifact.
type addFile = func(archive.Entry, io.Reader) error

// onConflict says what save does if the job has uploaded an artifact of that name.
type onConflict uint8

const (
	keepExisting onConflict = iota // a parallel step may have used the name since the caller has checked it
	replaceExisting
)

func nameInUse(name string) error {
	return errorf(http.StatusConflict,
		"this workflow run already has an artifact named %s; use another name, or set overwrite: true", name)
}

// save stores an artifact with the files that fill adds, and returns its ID.
func (s *artifactStore) save(a channel.Artifact, conflict onConflict, fill func(addFile) error) (uint64, error) {
	path, size, err := s.scratch.write(func(w io.Writer) error {
		limits := archive.Limits{Bytes: s.ArtifactsLimit * channel.UnpackedRatio}
		if s.ArtifactsLimit > 0 {
			w = &limitedWriter{w: w, limit: s.ArtifactsLimit}
		}
		return archive.Write(w, limits, func(add func(archive.Entry, io.Reader) error) error {
			return fill(func(e archive.Entry, content io.Reader) error {
				e.Path, e.Subsets = a.Name+"/"+e.Path, a.Subset()
				a.Bytes += e.Size
				return add(e, s.Uploading.wrap(e, content))
			})
		})
	})
	if err != nil {
		return 0, err
	}
	defer remove(path) // unless it is renamed

	s.mu.Lock()
	defer s.mu.Unlock()
	others := withoutName(s.manifest.Uploaded, a.Name)
	if len(others) < len(s.manifest.Uploaded) && conflict == keepExisting {
		return 0, nameInUse(a.Name)
	}

	s.lastID = channel.NextID(s.lastID, s.Seq)
	a.ID = s.lastID
	s.sizes[a.ID] = size
	next := s.manifest
	next.Uploaded = append(others, a)
	if err := s.checkLimits(next); err != nil {
		return 0, err
	}
	if err := channel.Publish(path, filepath.Join(s.Node.Out, a.File())); err != nil {
		return 0, err
	}
	return a.ID, s.publish(next)
}

// limitedWriter fails before it writes more than limit bytes.
type limitedWriter struct {
	w              io.Writer
	written, limit int64
}

func (l *limitedWriter) Write(p []byte) (int, error) {
	l.written += int64(len(p))
	if l.written > l.limit {
		return 0, tooLarge(l.limit)
	}
	return l.w.Write(p)
}

func withoutName(list []channel.Artifact, name string) []channel.Artifact {
	return slices.DeleteFunc(slices.Clone(list), func(a channel.Artifact) bool { return a.Name == name })
}

// checkLimits applies the node's limits now, so that the step that exceeds one fails. The caller holds mu.
func (s *artifactStore) checkLimits(m channel.Manifest) error {
	if err := m.Check(); err != nil {
		return invalid(err)
	}
	var packed, unpacked int64
	for _, a := range m.Uploaded {
		if slices.Contains(s.DeclaredNames, a.Name) {
			return errorf(http.StatusConflict, `the job's "artifacts" also have the name %s; use another name`, a.Name)
		}
		packed, unpacked = packed+s.sizes[a.ID], unpacked+a.Bytes
	}
	if limit := s.ArtifactsLimit; limit > 0 && (packed > limit || unpacked > limit*channel.UnpackedRatio) {
		return fmt.Errorf("with the job's other artifacts, %w", tooLarge(limit))
	}
	return nil
}

// publish replaces the manifest, and deletes the archives that it no longer lists. The caller holds mu.
func (s *artifactStore) publish(next channel.Manifest) error {
	if err := channel.WriteJSON(s.Node.Out, channel.ManifestFile, next); err != nil {
		return err
	}
	for _, a := range s.manifest.Uploaded {
		if !slices.Contains(next.Uploaded, a) {
			remove(filepath.Join(s.Node.Out, a.File()))
		}
	}
	s.manifest = next
	return nil
}

// delete deletes all artifacts with a name.
func (s *artifactStore) delete(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := channel.Manifest{Uploaded: withoutName(s.manifest.Uploaded, name), Deleted: slices.Clone(s.manifest.Deleted)}
	for _, a := range s.earlier {
		if a.Name == name && !slices.Contains(next.Deleted, a.ID) {
			next.Deleted = append(next.Deleted, a.ID)
		}
	}
	if err := s.checkLimits(next); err != nil {
		return err
	}
	return s.publish(next)
}

// open returns an artifact as a zip file. For an artifact of another job, it waits for the node.
func (s *artifactStore) open(ctx context.Context, a channel.Artifact) (*zipFile, error) {
	return s.convert(ctx, a, "", func() (string, error) { return s.archiveOf(ctx, a) })
}

// convert writes the zip file of an artifact, once. source separates the IDs of different builds.
func (s *artifactStore) convert(
	ctx context.Context, a channel.Artifact, source string, archivePath func() (string, error),
) (*zipFile, error) {
	key := source + "/" + a.File()
	_, err, _ := s.converting.Do(key, func() (any, error) {
		if _, ok := s.zips.get(key); ok {
			return nil, nil
		}
		path, err := archivePath()
		if err != nil {
			return nil, err
		}
		z, err := writeZip(ctx, s.scratch, path, a.Name, s.Downloading)
		if err == nil {
			s.zips.put(key, z)
		}
		return nil, err
	})
	z, _ := s.zips.get(key)
	return z, err
}

func (s *artifactStore) archiveOf(ctx context.Context, a channel.Artifact) (path string, err error) {
	if !slices.Contains(s.earlier, a) {
		return filepath.Join(s.Node.Out, a.File()), nil
	}
	response, err := s.Node.Fetch(ctx, a.ID)
	switch {
	case err != nil:
		return "", errorf(http.StatusServiceUnavailable, "cannot fetch artifact %s: %v", a.Name, err)
	case !response.Found:
		return "", errorf(http.StatusNotFound, "artifact %s has expired or is lost; rebuild the commit", a.Name)
	}
	return filepath.Join(s.Node.In, response.File), nil
}
