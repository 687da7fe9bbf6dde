package checkout

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// treeItem is an entry of a tree object.
type treeItem struct{ mode, oid string }

func (i treeItem) isTree() bool { return strings.TrimLeft(i.mode, "0") == "40000" }

func (i treeItem) isSubmodule() bool { return i.mode == "160000" }

// parseTree returns the entries of a tree object by name. oidSize is in bytes.
func parseTree(tree []byte, oidSize int) (map[string]treeItem, error) {
	items := map[string]treeItem{}
	for len(tree) > 0 {
		header, rest, _ := bytes.Cut(tree, []byte{0})
		mode, name, ok := strings.Cut(string(header), " ")
		if !ok || len(rest) < oidSize {
			return nil, ErrCorrupt
		}
		items[name], tree = treeItem{mode, hex.EncodeToString(rest[:oidSize])}, rest[oidSize:]
	}
	return items, nil
}

// A comparison has limits, because a few kilobytes of nested trees can expand to millions of paths.
const (
	maxChanged   = 20_000   // paths
	maxDiffBytes = 64 << 20 // of trees and their paths; each tree counts for at least a KiB
)

var errDiffTooLarge = errors.New("too many changes")

// treeDiff lists the paths that differ between two trees, like git diff --name-only --no-renames but without a process.
type treeDiff struct {
	store   *mirror
	oidSize int
	paths   []string
	bytes   int
}

// compare adds the paths below prefix. from and to name trees, or are empty if the directory does not exist.
func (d *treeDiff) compare(ctx context.Context, prefix, from, to string) error {
	before, err := d.read(ctx, prefix, from)
	if err != nil {
		return err
	}
	after, err := d.read(ctx, prefix, to)
	if err != nil {
		return err
	}
	for name := range before {
		if _, ok := after[name]; !ok {
			after[name] = treeItem{}
		}
	}
	for name, item := range after {
		if item != before[name] {
			if err := d.add(ctx, prefix+name, before[name], item); err != nil {
				return err
			}
		}
	}
	return nil
}

// add records an entry that differs. It may be a file on one side and a directory on the other.
func (d *treeDiff) add(ctx context.Context, path string, before, after treeItem) error {
	var trees [2]string
	isFile := false
	for i, item := range []treeItem{before, after} {
		if item.isTree() {
			trees[i] = item.oid
		} else if item.oid != "" {
			isFile = true
		}
	}
	if isFile {
		d.paths, d.bytes = append(d.paths, path), d.bytes+len(path)
	}
	if before.isSubmodule() || after.isSubmodule() {
		d.paths = append(d.paths, path+"/")
		d.bytes += len(path)
	}
	if len(d.paths) > maxChanged || d.bytes > maxDiffBytes {
		return errDiffTooLarge
	}
	if trees[0] == trees[1] {
		return nil
	}
	return d.compare(ctx, path+"/", trees[0], trees[1])
}

func (d *treeDiff) read(ctx context.Context, prefix, name string) (map[string]treeItem, error) {
	if name == "" {
		return map[string]treeItem{}, nil
	}
	kind, data, err := d.store.contents(ctx, name)
	if err == nil && kind != "tree" {
		err = ErrCorrupt
	}
	if err != nil {
		return nil, fmt.Errorf("read tree %s: %w", shortSHA(name), err)
	}
	d.bytes += max(len(prefix)+len(data), 1<<10)
	return parseTree(data, d.oidSize)
}
