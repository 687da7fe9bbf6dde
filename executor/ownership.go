package executor

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// prepareOwnership puts the checkout under the control of the containers' root. It reports
// whether the supervisor must then give it to another user.
//
// That happens inside the container, because only there is a user name resolved, and because
// narwhal itself may not be root.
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
	var stat syscall.Stat_t // a rootless engine's own user is root
	err := syscall.Stat(e.dataRoot, &stat)
	return int(stat.Uid), int(stat.Gid), err == nil
}

// rootOnly reports whether every step is run by root.
func rootOnly(t Task, images map[string]imageInfo) bool {
	for _, step := range t.Work.Spec.Steps {
		if step.Image != "" && !images[step.Image].runsAsRoot() {
			return false
		}
	}
	return images[t.Work.Spec.Image].runsAsRoot()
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

// makeWorldWritable is the fallback for a checkout that cannot be given to the containers' root.
// No step has run in it.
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
