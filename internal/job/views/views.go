// Package views gives a job's container the files of a cache without unpacking them again.
//
// The node unpacks an archive once, into a tree in its Store. For a job, it mounts an overlay file system on an anchor:
// the workspace, or a top-level directory of the image such as /root. The overlay has the anchor's files and the trees,
// but the job sees only the anchor. The supervisor gets a descriptor of the whole overlay, and renames a tree's
// directories to their places. That copies nothing, and unlike mount points they can be renamed and deleted.
//
// A node lacks the privileges to mount, so a container of its own does that: the mounter. It also unpacks, in a process
// without privileges.
//
// Invariants:
//
//   - A tree depends only on its archive and its recipe. No job can write to it.
//   - A view has what unpacking would give. If that is not certain, the Restorer refuses, and the caller unpacks.
//   - Mounts exist only in the namespace of the job's container, so they end with it and need no cleanup.
//
// Start reading at Restorer (the supervisor's side), then Store (the node's) and Serve (the mounter's).
package views

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// Workspace is the mount point of the job's workspace in its container.
const Workspace = "/narwhal/src"

// MinSize is the size in bytes of the smallest archive that is worth a view.
const MinSize = 1 << 20

// socketPath is where a supervisor receives the descriptor of an overlay.
const socketPath = "/narwhal/job/sock/view.sock"

// Offer tells a supervisor which views its job may have.
type Offer struct {
	// Workspace and Image allow the anchors of that kind.
	Workspace bool `json:"workspace,omitempty"`
	Image     bool `json:"image,omitempty"`
	// Likely is true if one of the job's actions is likely to restore a tree into the workspace.
	Likely bool `json:"likely,omitempty"`
}

// errUnsupported is returned if a view of an archive would differ from unpacking it.
var errUnsupported = errors.New("a view cannot hold it")

func unsupported(format string, args ...any) error {
	return fmt.Errorf("%w: %s", errUnsupported, fmt.Sprintf(format, args...))
}

// systemDirs has the top-level directories that are no anchors. They have sockets or other mounts, or programs expect to
// rename files between them and the rest of the image.
var systemDirs = []string{"/", "/dev", "/etc", "/narwhal", "/proc", "/run", "/sys", "/tmp", "/var"}

// anchorOf returns the anchor for a clean absolute path, or "" if it can have none.
func anchorOf(path, workspace string) string {
	if within(path, workspace) {
		return workspace
	}

	first, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if !filepath.IsAbs(path) || path != filepath.Clean(path) || slices.Contains(systemDirs, "/"+first) {
		return ""
	}
	return "/" + first
}

// within reports whether path is dir or is below it.
func within(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }
