package executor

// A container's mounts are fixed when it starts, and a job may read the git objects of only its own repository. A warm
// container that serves any repository therefore mounts an empty directory at the path that contains all mirrors. When
// a job takes the container, that directory gets hard links to the objects of the job's mirror. A mirror has a few
// packs, which never change.

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

const (
	// slotMirrors is that directory's name in a slot's directory.
	slotMirrors = "mirrors"
	// maxLinkPasses limits how often linkObjects reads a mirror that keeps changing.
	maxLinkPasses = 10
)

var errMirrorBusy = errors.New("the mirror keeps changing")

// mirrorsDir returns the subdirectory of the data directory that contains objects. It returns "" if there is none, or
// if hard links do not work.
func (d *Docker) mirrorsDir(objects string) string {
	rel, err := filepath.Rel(d.cfg.Dir, objects)
	first, _, nested := strings.Cut(rel, string(filepath.Separator))
	if err != nil || !filepath.IsAbs(d.cfg.Dir) || !nested || !filepath.IsLocal(rel) || d.cannotLink.Load() {
		return ""
	}
	return filepath.Join(d.cfg.Dir, first)
}

// linkObjects makes the attempt's objects visible in a warm container that has mounted slotMirrors at mirrors.
func (d *Docker) linkObjects(t Task, mirrors string) error {
	rel, err := filepath.Rel(mirrors, t.ObjectsDir)
	if err != nil || d.mirrorsDir(t.ObjectsDir) != mirrors {
		return errors.New("they must be mounted")
	}
	if _, err := os.Stat(t.ObjectsDir); errors.Is(err, fs.ErrNotExist) { // the job has no checkout
		return nil
	}
	// A concurrent repack moves objects to a new pack. A pass that finds no new file has missed none.
	for range maxLinkPasses {
		added, err := t.linkTree(t.ObjectsDir, filepath.Join(slotMirrors, rel))
		switch {
		case errors.Is(err, syscall.EXDEV), errors.Is(err, syscall.EPERM), errors.Is(err, errors.ErrUnsupported):
			d.cannotLink.Store(true)
			return err
		case errors.Is(err, fs.ErrNotExist):
		case err != nil || added == 0:
			return err
		}
	}
	return errMirrorBusy
}

// linkTree links the files in source into the subdirectory target of the attempt's directory. It returns the number of
// links that did not exist yet.
func (t Task) linkTree(source, target string) (added int, err error) {
	var dir string
	for name := range strings.SplitSeq(target, string(filepath.Separator)) {
		dir = filepath.Join(dir, name)
		if err := t.mkdir(dir, 0o755); err != nil {
			return 0, err
		}
	}
	err = filepath.WalkDir(source, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := filepath.Join(target, strings.TrimPrefix(path, source))
		if entry.IsDir() {
			return t.mkdir(name, 0o755)
		}
		if err = os.Link(path, filepath.Join(t.Dir, name)); err == nil {
			added++
		}
		if errors.Is(err, fs.ErrExist) {
			return nil
		}
		return err
	})
	return added, err
}
