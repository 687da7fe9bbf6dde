// Package keptcheckout keeps the files of a large checkout between jobs, so that the next checkout writes only what differs.
//
// A Dir goes through three steps with each job. Package checkout calls Restore, lets git update the files, and calls Record.
// The result is an ordinary checkout. If the job can have a view, Lend then moves the files into a lower layer of its
// overlay. When the job has ended, Reclaim prepares them for the next Restore.
//
// Invariants:
//
//   - Only the node writes to the files. A checkout that is not lent belongs to its job, and is not kept.
//   - One job at a time has a Dir, because each checkout gives all files the current time. With older times, make and
//     similar tools would take the outputs in a cache for up to date.
//
// Start reading at Dir.
package keptcheckout

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/internal/lib/filetree"
)

// MinFiles is the number of files in the smallest checkout that is kept.
const MinFiles = 10_000

// PacksDir is in the git directory of a staged checkout. If it exists, it has packs with exactly the commit, its trees
// and its blobs.
const PacksDir = "commit-packs"

// Entries of a Dir.
const (
	filesDir  = "files" // between jobs
	layerDir  = "layer" // the files, while they are lent
	indexFile = "index"
	infoFile  = "info.json"
)

const gitDir = ".git"

// Dir is the absolute path of a directory that keeps one checkout. It need not exist.
type Dir string

type contextKey struct{}

// With returns a context with which package checkout uses a Dir.
func With(ctx context.Context, d Dir) context.Context { return context.WithValue(ctx, contextKey{}, d) }

// From returns the Dir of With, or "".
func From(ctx context.Context) Dir {
	d, _ := ctx.Value(contextKey{}).(Dir)
	return d
}

// info describes the checkout.
type info struct {
	Commit string `json:"commit"`
	Bytes  int64  `json:"bytes"`
	Path   string `json:"path"`           // where it was created
	Lent   string `json:"lent,omitempty"` // its path in the layer, once all files are there
}

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

func (d Dir) readInfo() (i info, err error) {
	data, err := os.ReadFile(d.path(infoFile))
	if err != nil {
		return i, err
	}
	return i, json.Unmarshal(data, &i)
}

func (d Dir) writeInfo(i info) error {
	data, err := json.Marshal(i)
	if err != nil {
		return err
	}
	return os.WriteFile(d.path(infoFile), data, 0o600)
}

// IsEmpty reports whether d has nothing from an earlier checkout.
func (d Dir) IsEmpty() bool {
	_, err := os.Lstat(string(d))
	return err != nil
}

// Restore moves the files, the index and the packs into a checkout that has only its git directory. It returns their
// commit. d is empty afterwards, also after an error.
func (d Dir) Restore(checkout string) (commit string, err error) {
	i, err := d.readInfo()
	if err == nil {
		err = filetree.Move(d.path(filesDir), checkout)
	}
	if err == nil {
		err = os.Rename(d.path(indexFile), filepath.Join(checkout, gitDir, indexFile))
	}
	return i.Commit, errors.Join(err, os.RemoveAll(string(d)))
}

// Record notes that a new checkout can be kept. No step must have run in it.
func (d Dir) Record(checkout, commit string, index *Index) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(d.path(indexFile), index.data, 0o644); err != nil {
		return err
	}
	return d.writeInfo(info{Commit: commit, Bytes: index.diskBytes(), Path: checkout})
}

// Layer returns the directory to which Lend has moved a checkout, or "".
func (d Dir) Layer() string {
	if i, err := d.readInfo(); err != nil || i.Lent == "" {
		return ""
	}
	return d.path(layerDir)
}

// Lend moves the recorded checkout, if there is one in the workspace, into a layer that has the workspace at mountPoint. No
// step must have run. After an error, the workspace is incomplete.
func (d Dir) Lend(workspace, mountPoint string) error {
	i, err := d.readInfo()
	if errors.Is(err, fs.ErrNotExist) || err == nil && i.Lent != "" {
		return nil
	} else if err != nil {
		return err
	}

	relative, err := filepath.Rel(workspace, i.Path)
	if err != nil || !filepath.IsLocal(relative) {
		return err
	}
	entries, err := os.ReadDir(i.Path)
	if errors.Is(err, fs.ErrNotExist) { // the node has discarded the checkout
		return nil
	} else if err != nil {
		return err
	}

	i.Lent = filepath.Join(mountPoint, relative)
	lent := filepath.Join(d.path(layerDir), i.Lent)
	if err := os.MkdirAll(filepath.Join(lent, gitDir), 0o755); err != nil {
		return err
	}
	for _, entry := range entries {
		if err := moveEntry(entry, filepath.Join(i.Path, entry.Name()), filepath.Join(lent, entry.Name())); err != nil {
			return err
		}
	}
	return d.writeInfo(i)
}

// moveEntry moves a top-level entry to or from the layer. It copies a file, because a rename would change attributes that the index has.
func moveEntry(entry fs.DirEntry, from, to string) error {
	switch {
	case entry.Name() == gitDir:
		if err := os.Rename(filepath.Join(from, PacksDir), filepath.Join(to, PacksDir)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	case entry.IsDir():
		return os.Rename(from, to)
	}
	return filetree.Copy(from, to)
}

// GiveUp moves the lent files into the checkout again, for a job that has no overlay. No step must have run. d is empty
// afterwards, unless there is an error.
func (d Dir) GiveUp() error {
	i, err := d.readInfo()
	if err != nil {
		return err
	}
	if _, err := os.Lstat(filepath.Join(i.Path, gitDir)); err != nil { // the workspace may be in an overlay
		return err
	}

	// Reclaim must not take a part of the files.
	lent := filepath.Join(d.path(layerDir), i.Lent)
	entries, err := os.ReadDir(lent)
	if err := errors.Join(err, os.Remove(d.path(infoFile))); err != nil {
		return err
	}

	for _, entry := range slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !e.IsDir() }) {
		if err := moveEntry(entry, filepath.Join(lent, entry.Name()), filepath.Join(i.Path, entry.Name())); err != nil {
			return err
		}
	}
	return os.RemoveAll(string(d))
}

// Reclaim takes back the lent files of a job that has ended, and returns their size. It returns fs.ErrNotExist if there
// are none.
func (d Dir) Reclaim() (bytes int64, err error) {
	i, err := d.readInfo()
	if err != nil || i.Lent == "" {
		return 0, fs.ErrNotExist
	}
	if err := os.Rename(filepath.Join(d.path(layerDir), i.Lent), d.path(filesDir)); err != nil {
		return 0, err
	}

	packs, _ := os.ReadDir(filepath.Join(d.path(filesDir), gitDir, PacksDir)) // it may have none
	for _, pack := range packs {
		if file, err := pack.Info(); err == nil {
			bytes += file.Size()
		}
	}
	return i.Bytes + bytes, d.writeInfo(info{Commit: i.Commit})
}
