package views

// This file is the supervisor's side: it asks the node for trees and overlays.

import (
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

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// ErrNotOffered is returned if an archive is too small for a view, or if the job can have none for its paths.
var ErrNotOffered = errors.New("the job has no view for it")

// Restorer restores the caches of one job as views. After any error, the caller unpacks the archive. A nil Restorer returns
// ErrNotOffered. It is safe for concurrent use.
type Restorer struct {
	node      *channel.Client
	offer     Offer
	workspace string
	socket    string
	own       []int // the supervisor's processes

	mu       sync.Mutex
	overlays map[string]*os.File // by anchor
	placed   map[string]bool     // the IDs of the trees whose files have been moved, or may have been
	failure  error               // of a mount
}

// NewRestorer returns nil if there is no offer. It must be called before the first step. The caller must call Close.
func NewRestorer(node *channel.Client, offer *Offer) *Restorer {
	if offer == nil {
		return nil
	}
	return &Restorer{
		node: node, offer: *offer, workspace: Workspace, socket: socketPath, own: processes(),
		overlays: make(map[string]*os.File), placed: make(map[string]bool),
	}
}

// Close releases the descriptors. The views remain.
func (r *Restorer) Close() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, overlay := range r.overlays {
		_ = overlay.Close() // it is a directory
	}
}

// Prepare mounts the workspace's overlay if an action is likely to need it. That is not possible once a step runs there.
func (r *Restorer) Prepare(ctx context.Context) {
	if r == nil || !r.offer.Likely || !r.isOffered(r.workspace) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	_, _ = r.overlay(ctx, r.workspace) // a restore reports the error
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
	if info, err := os.Stat(filepath.Join(r.node.In, file)); err != nil || info.Size() < MinSize || !r.mayHaveAnchors(recipe) {
		return sum, ErrNotOffered
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure != nil {
		return sum, r.failure
	}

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

	parts, err := r.locate(ctx, tree, recipe)
	if err == nil {
		r.placed[tree.ID] = true
		err = place(tree, recipe, parts)
	}
	return archive.Summary{Files: tree.Files, Bytes: tree.Bytes}, err
}

// mayHaveAnchors saves the node from unpacking an archive in narwhal's format that the job cannot use.
func (r *Restorer) mayHaveAnchors(recipe channel.Recipe) bool {
	if recipe.Client {
		return true
	}
	if len(recipe.Paths) == 0 {
		return r.isOffered(anchorOf(recipe.Root, r.workspace))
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
		return !r.isOffered(anchorOf(filepath.Clean(path), r.workspace))
	})
}

func (r *Restorer) isOffered(anchor string) bool {
	if anchor == r.workspace {
		return r.offer.Workspace && !hasMountsBelow(anchor)
	}
	return anchor != "" && r.offer.Image && isPlainDir(anchor)
}

// locate returns the parts of a tree, and mounts the overlays that they need.
func (r *Restorer) locate(ctx context.Context, tree channel.Tree, recipe channel.Recipe) ([]part, error) {
	parts := make([]part, len(tree.Parts))
	anchors := make(map[string]bool)
	for i, path := range tree.Parts {
		resolved, err := resolveParent(path)
		switch {
		case err != nil:
			return nil, err
		case resolved != path && !recipe.Client: // archive.Unpack does not follow all links
			return nil, unsupported("%s is behind a link", path)
		case !r.isOffered(anchorOf(resolved, r.workspace)):
			return nil, ErrNotOffered
		case slices.ContainsFunc(parts[:i], func(p part) bool { return within(p.seen, resolved) || within(resolved, p.seen) }):
			return nil, unsupported("two of its paths lead to one directory")
		}
		parts[i].seen = resolved
		anchors[anchorOf(resolved, r.workspace)] = true
	}

	for anchor := range anchors { // before the first mount, which would be of no use otherwise
		if r.overlays[anchor] == nil && isInUse(anchor, r.own) {
			return nil, fmt.Errorf("a running process uses %s", anchor)
		}
	}

	for i := range parts {
		p := &parts[i]
		anchor := anchorOf(p.seen, r.workspace)
		root, err := r.overlay(ctx, anchor)
		if err != nil {
			return nil, err
		}

		p.from = filepath.Join(root, tree.ID, strconv.Itoa(i))
		p.to = filepath.Join(root, p.seen)
		if anchor == r.workspace {
			p.to = filepath.Join(root, workspaceName, p.seen[len(anchor):])
		}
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

// overlay returns a path to the root of an anchor's overlay, and has it mounted if necessary. The caller holds mu, and
// knows that no process uses the anchor.
func (r *Restorer) overlay(ctx context.Context, anchor string) (root string, err error) {
	if r.overlays[anchor] == nil {
		if r.failure != nil {
			return "", r.failure
		}

		// After an error, the node could still act on the request, so the job sends no other.
		overlay, err := r.mount(ctx, anchor)
		if err != nil {
			r.failure = err
			return "", err
		}
		r.overlays[anchor] = overlay
	}
	return "/proc/self/fd/" + strconv.Itoa(int(r.overlays[anchor].Fd())), nil
}

func (r *Restorer) mount(ctx context.Context, anchor string) (*os.File, error) {
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: r.socket, Net: "unixgram"})
	if err != nil {
		return nil, err
	}
	defer os.Remove(r.socket)
	defer func() { _ = conn.Close() }() // nothing is written

	if _, err := r.node.Lookup(ctx, channel.Request{Op: channel.MountView, View: channel.ViewRequest{Anchor: anchor}}); err != nil {
		return nil, err
	}
	overlay, err := receiveDescriptor(conn)
	if err != nil {
		return nil, err
	}

	// With a runtime such as gVisor, the job would not see the mount.
	var whole, mounted syscall.Stat_t
	err = errors.Join(syscall.Fstat(int(overlay.Fd()), &whole), syscall.Stat(anchor, &mounted))
	if err != nil || whole.Dev != mounted.Dev {
		return nil, errors.Join(fmt.Errorf("the overlay is not mounted on %s", anchor), overlay.Close())
	}
	return overlay, nil
}
