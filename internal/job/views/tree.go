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
	// maxLinks limits the hard links that each job must create again.
	maxLinks = 5000
	// blockSize is the unit of Stat_t.Blocks.
	blockSize = 512
)

// record describes a tree, or an archive that cannot become one.
type record struct {
	channel.Tree
	Boot        string `json:"boot"`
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
func adopt(dir string, uid, gid int) (rec record, err error) {
	rec.ID = filepath.Base(dir)
	groups := make(map[uint64]int) // the index in Links, by inode
	links := 0

	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var stat syscall.Stat_t
		if err := errors.Join(err, syscall.Lstat(path, &stat), os.Lchown(path, uid, gid)); err != nil {
			return err
		}
		if len(path)-len(filepath.Dir(dir)) > maxPath {
			return unsupported("it has a path of more than %d bytes", maxPath-len("/"+rec.ID+"/0/"))
		}

		rec.DiskBytes += stat.Blocks * blockSize
		if entry.IsDir() {
			return nil
		}
		rec.Files++
		if entry.Type().IsRegular() {
			rec.Bytes += stat.Size
		}
		if stat.Nlink == 1 {
			return nil
		}

		links++
		if links > maxLinks || !utf8.ValidString(path) {
			return unsupported("it has too many or unusual hard links")
		}
		group, seen := groups[stat.Ino]
		if !seen {
			group = len(rec.Links)
			groups[stat.Ino] = group
			rec.Links = append(rec.Links, nil)
		}
		rec.Links[group] = append(rec.Links[group], strings.TrimPrefix(path, dir+"/"))
		return nil
	})
	return rec, err
}
