// Package views gives a job's container the files of a cache without unpacking them again.
//
// The node unpacks an archive once, into a tree in its Store. Before a job's first step, it replaces the root of the job's
// container with an overlay file system. That has the image's files, the workspace, and the trees in a hidden directory.
// The supervisor gets a descriptor of the overlay, and renames a tree's directories to their places. That copies nothing,
// and unlike mount points they can be renamed and deleted.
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
	"strings"
)

// Workspace is the mount point of the job's workspace in its container.
const Workspace = "/narwhal/src"

// MinSize is the size in bytes of the smallest archive that is worth a view.
const MinSize = 1 << 20

// socketPath is where a supervisor receives the descriptor of an overlay.
const socketPath = "/narwhal/job/sock/view.sock"

// Offer tells a supervisor that its job may have views.
type Offer struct {
	// Checkout is true if the workspace lacks the files of a checkout until the overlay is mounted.
	Checkout bool `json:"checkout,omitempty"`
}

// HasCheckout returns Checkout. o may be nil.
func (o *Offer) HasCheckout() bool { return o != nil && o.Checkout }

// errUnsupported is returned if a view of an archive would differ from unpacking it.
var errUnsupported = errors.New("a view cannot hold it")

func unsupported(format string, args ...any) error {
	return fmt.Errorf("%w: %s", errUnsupported, fmt.Sprintf(format, args...))
}

// within reports whether path is dir or is below it.
func within(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }
