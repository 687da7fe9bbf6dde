package executor

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// prepareOwnership gives the containers' root user control of the checkout. It reports whether the supervisor must
// then change the owner to another user.
//
// The supervisor does so inside the container, because user names can be resolved only there, and because narwhal
// itself may not run as root.
func prepareOwnership(s *attemptSetup) (chown bool, err error) {
	if s.engine.UserNS || s.engine.Rootless {
		uid, gid, known := s.engine.remappedRoot()
		if !known || uid != os.Geteuid() && chownTree(s.t.Workspace, uid, gid) != nil {
			return false, makeWorldWritable(s.t.Workspace)
		}
	}
	return !rootOnly(s.t, s.images), nil
}

// remappedRoot returns the host's IDs for root in the containers of an engine with a user
// namespace.
func (e *Engine) remappedRoot() (uid, gid int, known bool) {
	if !e.Rootless { // with userns-remap, the data directory is named UID.GID
		_, err := fmt.Sscanf(filepath.Base(e.dataRoot), "%d.%d", &uid, &gid)
		return uid, gid, err == nil
	}
	var stat syscall.Stat_t // in a rootless engine, root maps to the user that runs the engine
	err := syscall.Stat(e.dataRoot, &stat)
	return int(stat.Uid), int(stat.Gid), err == nil
}

// rootOnly reports whether every step is run by root.
func rootOnly(t Task, images map[string]imageInfo) bool {
	for _, step := range t.Work.Spec.Steps {
		if !isRoot(stepProfile(t.Work.Spec, &step).runsAs(images)) {
			return false
		}
	}
	for _, image := range dockerUse(t.Work.Spec).Images {
		if !isRoot(images[image].user) {
			return false
		}
	}
	return isRoot(jobProfile(t.Work.Spec).runsAs(images))
}

// chownTree changes the owner of a checkout in which no step has run.
func chownTree(workspace string, uid, gid int) error {
	return filepath.WalkDir(workspace, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, uid, gid)
	})
}

// makeWorldWritable is the fallback if the checkout's owner cannot be changed to the containers' root user. It must
// be called before any step has run.
func makeWorldWritable(workspace string) error {
	return filepath.WalkDir(workspace, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type()&fs.ModeSymlink != 0 {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		mode := info.Mode().Perm() | 0o666
		if entry.IsDir() || mode&0o100 != 0 {
			mode |= 0o111
		}
		return os.Chmod(path, mode)
	})
}
