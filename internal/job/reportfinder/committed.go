package reportfinder

// This file recognizes committed content, also under another name, and in a checkout that a script has made.

import (
	"bufio"
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// objectID is git's ID of a blob, or the start of a longer one.
type objectID [sha1.Size]byte

// contentID has the IDs of a file's content in repositories with SHA-1 and with SHA-256.
type contentID [2]objectID

// hasher computes the contentID of what is written to it.
type hasher struct {
	io.Writer
	sha1, sha256 hash.Hash
}

func newHasher(size int64) *hasher {
	h := &hasher{sha1: sha1.New(), sha256: sha256.New()}
	h.Writer = io.MultiWriter(h.sha1, h.sha256)
	fmt.Fprintf(h, "blob %d\x00", size)
	return h
}

func (h *hasher) sum() contentID {
	return contentID{objectID(h.sha1.Sum(nil)), objectID(h.sha256.Sum(nil))}
}

// committed returns the contents of reports that are in the index of one of the checkouts.
func committed(ctx context.Context, root *os.Root, checkouts []string, reports []Report) map[contentID]bool {
	m := &indexMatcher{wanted: make(map[objectID]contentID), found: make(map[contentID]bool)}
	for _, r := range reports {
		for _, id := range r.id {
			m.wanted[id] = r.id
			m.prefixes[binary.BigEndian.Uint16(id[:])] = true
		}
	}

	for _, checkout := range checkouts {
		if index, err := openRegular(root, filepath.Join(gitDir(root, checkout), "index")); err == nil {
			m.scan(ctx, index)
			index.Close()
		}
	}
	return m.found
}

// indexMatcher searches git's index for object IDs. Each version of the format has them as plain bytes, so that neither
// a parser nor git is needed. The job's image may have no git.
type indexMatcher struct {
	wanted   map[objectID]contentID
	prefixes [1 << 16]bool // the first two bytes of the wanted IDs
	found    map[contentID]bool
}

func (m *indexMatcher) scan(ctx context.Context, index io.Reader) {
	in := bufio.NewReaderSize(index, 64<<10)

	for ctx.Err() == nil {
		chunk, err := in.Peek(in.Size())
		starts := len(chunk) - len(objectID{}) + 1

		for i := range starts {
			if !m.prefixes[binary.BigEndian.Uint16(chunk[i:])] {
				continue
			}
			if id, ok := m.wanted[objectID(chunk[i:])]; ok {
				m.found[id] = true
			}
		}

		if err != nil {
			return
		}
		_, _ = in.Discard(starts) // they are buffered
	}
}

// gitDir returns the git directory of a checkout. In a submodule or a worktree, .git is a file that names it.
func gitDir(root *os.Root, checkout string) string {
	dotGit := filepath.Join(checkout, ".git")
	file, err := openRegular(root, dotGit)
	if err != nil {
		return dotGit
	}
	defer file.Close()

	text, _ := io.ReadAll(io.LimitReader(file, unix.PathMax)) // after an error, no index is found
	dir := strings.TrimSpace(strings.TrimPrefix(string(text), "gitdir:"))
	if inside, ok := strings.CutPrefix(dir, root.Name()+"/"); ok {
		return inside
	}
	return filepath.Join(checkout, dir)
}

// openRegular opens a regular file. It does not block on a FIFO.
func openRegular(root *os.Root, name string) (*os.File, error) {
	file, err := root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}

	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		file.Close()
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	return file, nil
}
