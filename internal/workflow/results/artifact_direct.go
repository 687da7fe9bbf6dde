package results

// This file gives the supervisor the artifacts without a protocol, for the steps that it runs itself.

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// HasArtifact reports whether the job sees an artifact with a name.
func (s *Server) HasArtifact(name string) bool { return len(s.store.list(name)) > 0 }

// Artifacts returns the newest artifact with a name, or that of each name if name is empty. The newest is first.
func (s *Server) Artifacts(name string) []channel.Artifact { return s.store.newest(s.store.list(name)) }

// DeleteArtifact deletes all artifacts with a name.
func (s *Server) DeleteArtifact(name string) error { return s.store.delete(name) }

// SaveArtifact stores an artifact with the files that fill adds. Their paths are relative to the artifact. It returns the
// ID, and the SHA-256 of the archive in hexadecimal.
func (s *Server) SaveArtifact(a channel.Artifact, fill func(add addFile) error) (id uint64, digest string, err error) {
	if a.ID, err = s.store.save(a, keepExisting, fill); err != nil {
		return 0, "", err
	}

	f, err := os.Open(filepath.Join(s.store.Node.Out, a.File()))
	if err != nil {
		return 0, "", err
	}
	defer f.Close()

	sum := sha256.New()
	_, err = io.Copy(sum, f)
	return a.ID, hex.EncodeToString(sum.Sum(nil)), err
}

// ReadArtifact visits the entries of an artifact, with paths relative to it. For an artifact of another job, it waits for
// the node.
func (s *Server) ReadArtifact(ctx context.Context, a channel.Artifact, visit addFile) error {
	path, err := s.store.archiveOf(ctx, a)
	if err != nil {
		return err
	}

	return eachFile(ctx, path, a.Name, func(e archive.Entry, content io.Reader) error {
		return visit(e, s.store.Downloading.wrap(e, content))
	})
}
