package views

// This file creates a tree, in the mounter.

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const (
	// stagingSuffix names the root directory of Unpack, beside the tree.
	stagingSuffix = ".tmp"
	// maxPath is the length of the longest path in a store's directory that an overlay can rename. It is the default of
	// the kernel's overlay.redirect_max.
	maxPath = 256
	// Limits of the hard links and the longer paths, which each job must create again.
	maxRecreated      = 5000
	maxRecreatedBytes = 100 << 20
	// blockSize is the unit of Stat_t.Blocks.
	blockSize = 512
)

// record describes a tree, or an archive that cannot become one.
type record struct {
	channel.Tree
	Boot        string `json:"boot"`
	Blob        string `json:"blob"` // see source
	DiskBytes   int64  `json:"disk_bytes"`
	Unsupported string `json:"unsupported,omitempty"`
}

// createTree creates the directory r.Dir. It leaves nothing after an error, or if the archive is unsupported.
func createTree(ctx context.Context, r unpackRequest) (rec record, err error) {
	dir, staging := r.Dir, r.Dir+stagingSuffix
	if err := errors.Join(os.RemoveAll(dir), os.RemoveAll(staging), os.Mkdir(staging, 0o700)); err != nil {
		return rec, err
	}
	defer func() {
		if err != nil || rec.Unsupported != "" {
			err = errors.Join(err, os.RemoveAll(dir))
		}
		err = errors.Join(err, os.RemoveAll(staging))
	}()

	r.Dir = staging
	result, err := runUnpack(ctx, r)
	if err != nil || result.Unsupported != "" {
		return record{Unsupported: result.Unsupported}, err
	}
	if err := moveParts(staging, dir, result.Parts); err != nil {
		return rec, err
	}

	rec, err = adopt(dir, r.Recipe.UID, r.Recipe.GID)
	if errors.Is(err, errUnsupported) {
		return record{Unsupported: err.Error()}, nil
	}
	rec.Parts = result.Parts
	return rec, err
}

func runUnpack(ctx context.Context, r unpackRequest) (result unpackResult, err error) {
	request, err := json.Marshal(r)
	if err != nil {
		return result, err
	}

	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, r.Command[0], r.Command[1:]...)
	cmd.Stdin = bytes.NewReader(request)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return result, fmt.Errorf("unpack: %w: %s", err, strings.TrimSpace(stderr.String()))
	}
	return result, json.Unmarshal(out, &result)
}

// moveParts gives the parts their numbers, which keeps the paths short.
func moveParts(staging, dir string, parts []string) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}

	for i, part := range parts {
		from := filepath.Join(staging, part)
		parent, err := filepath.EvalSymlinks(filepath.Dir(from))
		if err != nil || parent != filepath.Dir(from) || !within(parent, staging) {
			return fmt.Errorf("part %d is not in the archive", i)
		}
		if err := os.Rename(from, filepath.Join(dir, strconv.Itoa(i))); err != nil {
			return err
		}
	}
	return nil
}

// adopt gives a tree to the job's user, and describes it.
func adopt(dir string, uid, gid int) (record, error) {
	d := &description{groups: make(map[uint64]int)}
	d.ID = filepath.Base(dir)

	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		var stat syscall.Stat_t
		if err := errors.Join(err, syscall.Lstat(path, &stat), os.Lchown(path, uid, gid)); err != nil {
			return err
		}
		return d.add(strings.TrimPrefix(path, dir+"/"), &stat, len("/"+hiddenDir+path)-len(filepath.Dir(dir)))
	})
	return d.record, err
}

// description is a record under construction.
type description struct {
	record
	groups map[uint64]int // the index in Links, by inode
	// The entries that each job must create again.
	recreated      int
	recreatedBytes int64
}

// add records an entry. length is that of its path in the overlay.
func (d *description) add(name string, stat *syscall.Stat_t, length int) error {
	kind := stat.Mode & syscall.S_IFMT
	if kind != syscall.S_IFDIR {
		d.Files++
	}
	if _, counted := d.groups[stat.Ino]; !counted {
		d.DiskBytes += stat.Blocks * blockSize
		if kind == syscall.S_IFREG {
			d.Bytes += stat.Size
		}
	}

	isDeep, isLinked := length > maxPath, kind != syscall.S_IFDIR && stat.Nlink > 1
	if !isDeep && !isLinked {
		return nil
	}

	if isDeep {
		d.recreatedBytes += stat.Size
		if parentLength := length - len("/"+filepath.Base(name)); parentLength <= maxPath {
			d.Deep = append(d.Deep, name)
		}
	}
	if isLinked {
		group, seen := d.groups[stat.Ino]
		if !seen {
			group = len(d.Links)
			d.groups[stat.Ino] = group
			d.Links = append(d.Links, nil)
		}
		d.Links[group] = append(d.Links[group], name)
	}

	d.recreated++
	switch {
	case d.recreated > maxRecreated || d.recreatedBytes > maxRecreatedBytes:
		return unsupported("it has too many hard links or very long paths")
	case !utf8.ValidString(name) || stat.Mode&0o400 == 0:
		return unsupported("it has an unusual hard link or very long path")
	}
	return nil
}
