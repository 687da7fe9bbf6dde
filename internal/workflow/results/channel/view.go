package channel

// This file has the messages of package views.

import "context"

// Mount asks for the job's overlay. With wait, it waits for a node that is down.
func (c *Client) Mount(ctx context.Context, wait bool) (Response, error) {
	if wait {
		return c.call(ctx, Request{Op: MountView}, 0)
	}
	return c.Lookup(ctx, Request{Op: MountView})
}

// ViewRequest is the argument of OpenTree.
type ViewRequest struct {
	File   string `json:"file,omitempty"` // a staged cache
	Recipe Recipe `json:"recipe,omitzero"`
}

// Recipe has everything besides an archive that determines the result of unpacking it.
type Recipe struct {
	// Client is true for an archive of GitHub's cache client, which tar unpacks. It is false for narwhal's own format.
	Client bool `json:"client,omitempty"`
	// Pack is true for a pack of the build cache, whose files belong in Root.
	Pack  bool     `json:"pack,omitempty"`
	Root  string   `json:"root"` // the base of relative names
	Home  string   `json:"home,omitempty"`
	Paths []string `json:"paths,omitempty"` // as in archive.UnpackOptions
	UID   int      `json:"uid,omitempty"`
	GID   int      `json:"gid,omitempty"`
	Umask int      `json:"umask,omitempty"`
}

// Tree describes an archive that the node has unpacked. It is the directory ID, with the entries "0", "1" and so on.
type Tree struct {
	ID string `json:"id"`
	// Parts has the absolute path at which each of these entries belongs.
	Parts []string `json:"parts"`
	// Links has the groups of paths that are hard links to one file. They are relative to the tree.
	Links [][]string `json:"links,omitempty"`
	// Deep has the outermost paths that are too long for an overlay to rename. They are relative to the tree.
	Deep  []string `json:"deep,omitempty"`
	Files int      `json:"files"`
	Bytes int64    `json:"bytes"`
}
