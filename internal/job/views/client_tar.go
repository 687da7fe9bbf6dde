package views

// This file unpacks an archive of GitHub's cache client as "tar -x -P -C ROOT" does. It refuses all entries for which the
// result would depend on the image, such as the name of an owner.

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const (
	clientWindow = 1 << 30 // the client passes --long=30 to zstd
	maxEntries   = 1_000_000
	gzipMagic    = "\x1f\x8b"
)

// isGzip skips archive.CacheMarker, and reports whether the client has used gzip instead of zstd.
func isGzip(r *bufio.Reader) (bool, error) {
	if _, err := r.Discard(len(archive.CacheMarker)); err != nil {
		return false, err
	}
	magic, err := r.Peek(len(gzipMagic))
	return string(magic) == gzipMagic, err
}

func decompress(file io.Reader) (io.ReadCloser, error) {
	buffered := bufio.NewReaderSize(file, 1<<20)
	usesGzip, err := isGzip(buffered)
	if err != nil {
		return nil, err
	}
	if usesGzip {
		return gzip.NewReader(buffered)
	}

	decoder, err := zstd.NewReader(buffered, zstd.WithDecoderMaxWindow(clientWindow), zstd.WithDecoderLowmem(true))
	if err != nil {
		return nil, err
	}
	return decoder.IOReadCloser(), nil
}

// emptyArchiveLike returns an archive without entries, which is compressed like the one in a staged file.
func emptyArchiveLike(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	usesGzip, err := isGzip(bufio.NewReader(file))
	if err != nil {
		return nil, err
	}

	var out bytes.Buffer
	var w io.WriteCloser = gzip.NewWriter(&out)
	if !usesGzip {
		if w, err = zstd.NewWriter(&out, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest)); err != nil {
			return nil, err
		}
	}
	err = errors.Join(tar.NewWriter(w).Close(), w.Close())
	return out.Bytes(), err
}

// tarUnpacker holds the state of unpackClientTar.
type tarUnpacker struct {
	recipe  channel.Recipe
	kinds   map[string]byte // the type of each path so far, including parents that are no entries
	entries []string
	dirs    []tarEntry // their modes and times are set last
	buffer  []byte
}

type tarEntry struct {
	*tar.Header
	path string
}

func unpackClientTar(ctx context.Context, file io.Reader, recipe channel.Recipe, limit int64) ([]string, error) {
	stream, err := decompress(file)
	if err != nil {
		return nil, unsupported("it is not compressed as the cache client does")
	}
	defer stream.Close()

	u := &tarUnpacker{recipe: recipe, kinds: map[string]byte{"/": tar.TypeDir}, buffer: make([]byte, 256<<10)}
	content := tar.NewReader(stream)
	for ctx.Err() == nil {
		h, err := content.Next()
		if errors.Is(err, io.EOF) {
			return u.entries, u.finish(stream)
		}
		if err != nil && !errors.Is(err, tar.ErrInsecurePath) {
			return nil, unsupported("it is not a complete tar archive")
		}

		limit -= h.Size
		if limit < 0 || len(u.entries) == maxEntries {
			return nil, unsupported("it is too large")
		}
		if err := u.add(h, content); err != nil {
			return nil, err
		}
	}
	return nil, ctx.Err()
}

// resolve returns the absolute path for a name in the archive.
func (u *tarUnpacker) resolve(name string) (string, error) {
	rest := name
	for strings.HasPrefix(rest, "../") {
		rest = rest[len("../"):]
	}
	if slices.Contains(strings.Split(rest, "/"), "..") { // the element before it could be a link
		return "", unsupported("it has an unusual path")
	}

	if filepath.IsAbs(name) {
		return filepath.Clean(name), nil
	}
	return filepath.Join(u.recipe.Root, name), nil
}

func (u *tarUnpacker) check(h *tar.Header) error {
	isRoot := func(name string) bool { return name == "" || name == "root" }
	ownedByRoot := h.Uid == 0 && h.Gid == 0 && isRoot(h.Uname) && isRoot(h.Gname)

	switch {
	case u.recipe.UID == 0 && (!ownedByRoot || u.recipe.GID != 0): // for root, tar restores the owners
		return unsupported("it has files of other users")
	case h.Mode&0o7000 != 0:
		return unsupported("it has a setuid, setgid or sticky bit")
	case h.Format != tar.FormatPAX && h.Format != tar.FormatUnknown: // the client passes --posix
		return unsupported("it is not an archive of the cache client")
	}
	return nil
}

func (u *tarUnpacker) add(h *tar.Header, content io.Reader) error {
	path, err := u.resolve(h.Name)
	if err != nil {
		return err
	}
	if err := u.check(h); err != nil {
		return err
	}
	if err := u.createParent(filepath.Dir(path)); err != nil {
		return err
	}
	if _, exists := u.kinds[path]; exists {
		return unsupported("it has a path twice, or after its contents")
	}
	u.kinds[path] = h.Typeflag
	u.entries = append(u.entries, path)

	e := tarEntry{h, path}
	switch h.Typeflag {
	case tar.TypeDir:
		u.dirs = append(u.dirs, e)
		return os.Mkdir(path, 0o700)
	case tar.TypeReg:
		return u.writeFile(e, content)
	case tar.TypeSymlink:
		return errors.Join(os.Symlink(h.Linkname, path), e.setTime())
	case tar.TypeLink:
		target, err := u.resolve(h.Linkname)
		if err != nil || u.kinds[target] != tar.TypeReg {
			return unsupported("it has a hard link to something other than a file")
		}
		return os.Link(target, path)
	}
	return unsupported("it has a special file")
}

func (u *tarUnpacker) createParent(dir string) error {
	if kind, exists := u.kinds[dir]; exists && kind == tar.TypeDir {
		return nil
	} else if exists {
		return unsupported("it has an entry below a link or a file")
	}

	if err := u.createParent(filepath.Dir(dir)); err != nil {
		return err
	}
	u.kinds[dir] = tar.TypeDir
	return os.Mkdir(dir, 0o755)
}

// mode returns an entry's permissions. tar applies the umask unless it runs as root.
func (u *tarUnpacker) mode(e tarEntry) fs.FileMode {
	mode := fs.FileMode(e.Mode) & fs.ModePerm
	if u.recipe.UID != 0 {
		mode &^= fs.FileMode(u.recipe.Umask)
	}
	return mode
}

func (u *tarUnpacker) writeFile(e tarEntry, content io.Reader) error {
	file, err := os.OpenFile(e.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}

	_, err = io.CopyBuffer(struct{ io.Writer }{file}, struct{ io.Reader }{content}, u.buffer)
	if _, isWriteError := errors.AsType[*fs.PathError](err); err != nil && !isWriteError {
		err = unsupported("it is not a complete tar archive")
	}
	return errors.Join(err, file.Chmod(u.mode(e)), file.Close(), e.setTime())
}

func (e tarEntry) setTime() error {
	modified, err := unix.TimeToTimespec(e.ModTime)
	if err != nil {
		return unsupported("it has an unusual time")
	}
	return unix.UtimesNanoAt(unix.AT_FDCWD, e.path, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, modified}, unix.AT_SYMLINK_NOFOLLOW)
}

// finish verifies the checksum at the end of the stream, and completes the directories.
func (u *tarUnpacker) finish(stream io.Reader) error {
	const maxPadding = 1 << 20
	if _, err := io.CopyN(io.Discard, stream, maxPadding); !errors.Is(err, io.EOF) {
		return unsupported("it is not a complete tar archive")
	}

	for _, dir := range slices.Backward(u.dirs) {
		if err := errors.Join(dir.setTime(), os.Chmod(dir.path, u.mode(dir))); err != nil {
			return err
		}
	}
	return nil
}
