package checkout

import (
	"bytes"
	"context"
	"crypto/sha1" //nolint:gosec // git's index format requires SHA-1
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// A tree is "plain" if it can be written without any of git's checkout logic: it is small, has only directories and
// regular files, has names that mean the same on every file system, and has no attributes. Most trees are plain.
// This file writes them directly, with objects from the mirror's reader, because starting a git process would take
// longer than the rest of the checkout. Git writes, or rejects, all other trees.

// Limits of a plain tree. The whole tree is held in memory while it is written.
const (
	maxPlainFiles = 500
	maxPlainBytes = 4 << 20
)

// plainFile is a regular file of a plain tree.
type plainFile struct {
	path string // slash-separated, relative
	oid  string
	exec bool
	data []byte
}

// plainTree reads the files of the commit's tree, in index order. ok is false if the tree is not plain. It writes
// nothing.
func (m *mirror) plainTree(ctx context.Context, sha string) (all []plainFile, ok bool, err error) {
	if m.Hash != "sha1" {
		return nil, false, nil
	}
	err = m.withReader(ctx, func(r *reader) (err error) {
		all, ok = nil, false
		root, err := r.objects([]string{sha + "^{tree}"}, maxObject)
		if err != nil {
			return err
		}
		p := plainReader{reader: r}
		if ok, err = p.addTree("", root[0]); !ok || err != nil {
			return err
		}
		if ok, err = p.contents(); ok {
			all = p.files
		}
		return err
	})
	if errors.Is(err, errIncomplete) { // let git find the object or report it
		return nil, false, nil
	}
	return all, ok, err
}

var errIncomplete = errors.New("an object of the tree is missing")

type plainReader struct {
	*reader
	files []plainFile
	trees int
}

// plainName excludes names that NTFS, HFS+ or a shell interpret differently from git.
var plainName = lazyregexp.New(`^[A-Za-z0-9_.+@=,-]*[A-Za-z0-9_+@=,-]$`)

func isPlain(name string) bool {
	folded := strings.ToLower(name)
	return plainName.MatchString(name) && folded != ".git" && folded != ".gitattributes"
}

// addTree adds the entries of a tree object. It verifies that they are in tree order, which guarantees that the
// files are in index order.
func (p *plainReader) addTree(prefix string, tree []byte) (ok bool, err error) {
	prevKey := ""
	for len(tree) > 0 {
		mode, rest, found := bytes.Cut(tree, []byte(" "))
		raw, rest, ended := bytes.Cut(rest, []byte{0})
		if !found || !ended || len(rest) < sha1.Size {
			return false, nil // let git report the malformed tree
		}
		oid := hex.EncodeToString(rest[:sha1.Size])
		tree = rest[sha1.Size:]
		name, key := string(raw), string(raw)
		if string(mode) == "40000" {
			key += "/"
		}
		if !isPlain(name) || key <= prevKey || name == strings.TrimSuffix(prevKey, "/") {
			return false, nil
		}
		prevKey = key
		switch string(mode) {
		case "40000":
			if ok, err := p.addSubtree(prefix+key, oid); !ok || err != nil {
				return false, err
			}
		case "100644", "100755":
			if len(p.files) == maxPlainFiles {
				return false, nil
			}
			p.files = append(p.files, plainFile{path: prefix + name, oid: oid, exec: string(mode) == "100755"})
		default: // a symbolic link, a submodule or a legacy mode
			return false, nil
		}
	}
	return true, nil
}

func (p *plainReader) addSubtree(prefix, oid string) (ok bool, err error) {
	if p.trees++; p.trees > maxPlainFiles || len(prefix) > 1024 {
		return false, nil
	}
	tree, err := p.objects([]string{oid}, maxObject)
	if err != nil {
		return false, err
	}
	return p.addTree(prefix, tree[0])
}

// contents reads the files. ok is false if their total size exceeds maxPlainBytes.
func (p *plainReader) contents() (ok bool, err error) {
	oids := make([]string, len(p.files))
	for i, f := range p.files {
		oids[i] = f.oid
	}
	data, err := p.objects(oids, maxPlainBytes)
	if errors.Is(err, errTooBig) {
		return false, nil
	}
	for i := range data {
		p.files[i].data = data[i]
	}
	return err == nil, err
}

// objects reads several objects in one batch. If their total size exceeds limit, it returns errTooBig and the reader
// remains usable.
func (r *reader) objects(names []string, limit int64) ([][]byte, error) {
	if err := r.request("info", names...); err != nil {
		return nil, err
	}
	var total int64
	for range names {
		o, err := r.header()
		if errors.Is(err, fs.ErrNotExist) {
			return nil, errIncomplete // not fs.ErrNotExist: responses are unread, so the reader must restart
		}
		if err != nil {
			return nil, err
		}
		total += o.size
	}
	if total > limit {
		return nil, errTooBig
	}
	if err := r.request("contents", names...); err != nil {
		return nil, err
	}
	out := make([][]byte, len(names))
	for i := range names {
		o, err := r.header()
		if err != nil {
			return nil, err
		}
		if out[i], err = r.body(o.size); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// writePlain writes a plain tree and its index. ok is false if the tree is not plain.
func (w *workspace) writePlain(ctx context.Context) (ok bool, err error) {
	all, ok, err := w.mirror.plainTree(ctx, w.commit.SHA)
	if !ok || err != nil {
		return false, err
	}
	index := newIndex(len(all))
	created := ""
	for _, f := range all {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		path := filepath.Join(w.dir, filepath.FromSlash(f.path))
		if dir := filepath.Dir(path); dir != created && dir != w.dir {
			if err := os.MkdirAll(dir, 0o777); err != nil {
				return false, err
			}
			created = dir
		}
		stat, err := writeFile(path, f)
		if err != nil {
			return false, err
		}
		index.add(f, stat)
	}
	return true, os.WriteFile(filepath.Join(w.gitDir(), "index"), index.bytes(), 0o644)
}

// writeFile writes a new file with the mode that git would give it.
func writeFile(path string, file plainFile) (stat fileStat, err error) {
	mode := os.FileMode(0o666)
	if file.exec {
		mode = 0o777
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if err != nil {
		return stat, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if _, err := f.Write(file.data); err != nil {
		return stat, err
	}
	info, err := f.Stat()
	if err != nil {
		return stat, err
	}
	return statOf(info), nil
}

// fileStat is the file metadata that git's index stores to detect changes.
type fileStat struct {
	ctimeSec, ctimeNsec, mtimeSec, mtimeNsec uint32
	dev, ino, uid, gid, size                 uint32
}

// index builds a git index file, version 2, without extensions. See gitformat-index.
type index struct{ b []byte }

func newIndex(entries int) *index {
	b := append([]byte("DIRC"), 0, 0, 0, 2)
	return &index{binary.BigEndian.AppendUint32(b, uint32(entries))}
}

func (i *index) add(f plainFile, s fileStat) {
	begin := len(i.b)
	mode := uint32(0o100644)
	if f.exec {
		mode = 0o100755
	}
	for _, v := range []uint32{s.ctimeSec, s.ctimeNsec, s.mtimeSec, s.mtimeNsec, s.dev, s.ino, mode, s.uid, s.gid, s.size} {
		i.b = binary.BigEndian.AppendUint32(i.b, v)
	}
	oid, err := hex.DecodeString(f.oid)
	if err != nil {
		panic("checkout: invalid object ID: " + f.oid)
	}
	i.b = append(i.b, oid...)
	i.b = binary.BigEndian.AppendUint16(i.b, uint16(min(len(f.path), 0xfff)))
	i.b = append(i.b, f.path...)
	for pad := 8 - (len(i.b)-begin)%8; pad > 0; pad-- { // at least one NUL
		i.b = append(i.b, 0)
	}
}

func (i *index) bytes() []byte {
	sum := sha1.Sum(i.b) //nolint:gosec // git's index format requires SHA-1
	return append(i.b, sum[:]...)
}
