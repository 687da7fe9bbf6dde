package views

// This file is the supervisor's side: it asks the node for trees and overlays.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"github.com/moby/sys/mountinfo"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// ErrNotOffered is returned if an archive is too small for a view, or if the job can have none for its paths.
var ErrNotOffered = errors.New("the job has no view for it")

// errRefused is returned if the node has mounted nothing, and has left all files in the workspace.
var errRefused = errors.New("the job has no overlay")

// Restorer restores the caches of one job as views. After any error, the caller unpacks the archive. A nil Restorer returns
// ErrNotOffered. It is safe for concurrent use.
type Restorer struct {
	node    *channel.Client
	overlay *os.File // nil if it is not mounted
	failure error    // of the mount

	mu     sync.Mutex
	placed map[string]bool // the IDs of the trees whose files have been moved, or may have been
}

// NewRestorer has the node replace the container's root. It must be called before the supervisor starts a process, and
// before it creates a socket outside its own directories. The caller must call Close.
//
// It returns nil if there is no offer, and an error only if the job's checkout is missing.
func NewRestorer(ctx context.Context, node *channel.Client, offer *Offer) (*Restorer, error) {
	if offer == nil {
		return nil, nil
	}

	r := &Restorer{node: node, placed: make(map[string]bool)}
	r.overlay, r.failure = mountRoot(ctx, node, offer.Checkout)
	if r.failure != nil && offer.Checkout && !errors.Is(r.failure, errRefused) {
		return nil, fmt.Errorf("mount the checkout: %w", r.failure)
	}
	return r, nil
}

// Covers reports whether a directory is in the overlay, which the mounter deletes.
func (r *Restorer) Covers(dir string) bool {
	if r == nil || r.overlay == nil {
		return false
	}
	mounts, err := mountinfo.GetMounts(nil)
	return err == nil && isOnRoot(dir, mounts)
}

// Close releases the descriptor. The views remain.
func (r *Restorer) Close() {
	if r != nil && r.overlay != nil {
		_ = r.overlay.Close() // it is a directory
	}
}

// Unpack has the result of archive.Unpack with OutsideLinks, for the staged cache in file. The summary lists no entries.
func (r *Restorer) Unpack(ctx context.Context, file string, places archive.Places, paths []string) (archive.Summary, error) {
	return r.restore(ctx, file, channel.Recipe{Root: places.Root, Home: places.Home, Paths: paths})
}

// Extract has the result of the tar command with which GitHub's cache client extracts the staged cache in file. It returns
// an empty archive for that client.
func (r *Restorer) Extract(ctx context.Context, file, workspace string) (empty []byte, sum archive.Summary, err error) {
	if sum, err = r.restore(ctx, file, channel.Recipe{Client: true, Root: workspace}); err != nil {
		return nil, sum, err
	}
	empty, err = emptyArchiveLike(filepath.Join(r.node.In, file))
	return empty, sum, err
}

func (r *Restorer) restore(ctx context.Context, file string, recipe channel.Recipe) (sum archive.Summary, err error) {
	if r == nil {
		return sum, ErrNotOffered
	}
	if info, err := os.Stat(filepath.Join(r.node.In, file)); err != nil || info.Size() < MinSize {
		return sum, ErrNotOffered
	}
	if r.failure != nil {
		return sum, r.failure
	}

	mounts, err := mountinfo.GetMounts(nil)
	if err != nil {
		return sum, err
	}
	if !mayBeOnRoot(recipe, mounts) {
		return sum, ErrNotOffered
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	recipe.UID, recipe.GID = os.Geteuid(), os.Getegid()
	if recipe.Client {
		if recipe.Umask, err = umask(); err != nil {
			return sum, err
		}
		if resolved, err := filepath.EvalSymlinks(recipe.Root); err != nil || resolved != recipe.Root {
			return sum, unsupported("the workspace is a link")
		}
	}

	response, err := r.node.Lookup(ctx, channel.Request{Op: channel.OpenTree, View: channel.ViewRequest{File: file, Recipe: recipe}})
	if err != nil {
		return sum, err
	}
	tree := response.Tree
	if r.placed[tree.ID] {
		return sum, unsupported("the job has restored it before")
	}

	parts, err := r.locate(tree, recipe, mounts)
	if err == nil {
		r.placed[tree.ID] = true
		err = place(tree, recipe, parts)
	}
	return archive.Summary{Files: tree.Files, Bytes: tree.Bytes}, err
}

// mayBeOnRoot saves the node from unpacking an archive in narwhal's format that belongs on another mount.
func mayBeOnRoot(recipe channel.Recipe, mounts []*mountinfo.Info) bool {
	if recipe.Client {
		return true
	}
	if len(recipe.Paths) == 0 {
		return isOnRoot(recipe.Root, mounts)
	}

	return !slices.ContainsFunc(recipe.Paths, func(path string) bool {
		switch {
		case path == "" || path[0] == '!':
			return false
		case path[0] == '~':
			path = filepath.Join(recipe.Home, path[1:])
		case !filepath.IsAbs(path):
			path = filepath.Join(recipe.Root, path)
		}
		return !isOnRoot(filepath.Clean(path), mounts)
	})
}

// locate returns the parts of a tree.
func (r *Restorer) locate(tree channel.Tree, recipe channel.Recipe, mounts []*mountinfo.Info) (parts []part, err error) {
	overlay := "/proc/self/fd/" + strconv.Itoa(int(r.overlay.Fd()))
	for i, path := range tree.Parts {
		resolved, err := resolveParent(path)
		to := filepath.Join(overlay, resolved)
		switch {
		case err != nil:
			return nil, err
		case resolved != path && !recipe.Client: // archive.Unpack does not follow all links
			return nil, unsupported("%s is behind a link", path)
		case !isOnRoot(resolved, mounts):
			return nil, ErrNotOffered
		case slices.ContainsFunc(parts, func(p part) bool { return within(p.to, to) || within(to, p.to) }):
			return nil, unsupported("two of its paths lead to one directory")
		}
		parts = append(parts, part{from: filepath.Join(overlay, hiddenDir, tree.ID, strconv.Itoa(i)), to: to})
	}
	return parts, nil
}

// resolveParent follows the links in the existing parents of a path.
func resolveParent(path string) (string, error) {
	parent, name := filepath.Dir(path), filepath.Base(path)
	resolved, err := filepath.EvalSymlinks(parent)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Lstat(parent); err == nil {
			return "", unsupported("%s is a link to nothing", parent)
		}
		resolved, err = resolveParent(parent)
	}
	return filepath.Join(resolved, name), err
}

// mountRoot asks the node for the overlay, and returns its descriptor. With required, it waits for a node that is down.
func mountRoot(ctx context.Context, node *channel.Client, required bool) (*os.File, error) {
	workDir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socketPath, Net: "unixgram"})
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // nothing is written

	// A node that has exited may have mounted it. Without the socket, it can no longer do so.
	response, errNode := node.Mount(ctx, required)
	if response.Refusal != "" {
		errNode = fmt.Errorf("%w: %s", errRefused, response.Refusal)
	}
	errRemove := os.Remove(socketPath)
	overlay, err := receiveDescriptor(conn)
	if err != nil {
		return nil, cmp.Or(errNode, errRemove, err)
	}

	// With a runtime such as gVisor, the job would not see the mount.
	var mounted, root syscall.Stat_t
	err = errors.Join(syscall.Fstat(int(overlay.Fd()), &mounted), syscall.Stat("/", &root), os.Chdir(workDir))
	if err != nil || mounted.Dev != root.Dev {
		return nil, errors.Join(cmp.Or(errNode, err, errors.New("the overlay is not the container's root")), overlay.Close())
	}
	return overlay, nil
}
