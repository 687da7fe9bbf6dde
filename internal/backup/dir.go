package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/shirou/gopsutil/v4/disk"

	"github.com/codepr/narwhal/internal/backup/destination"
	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

// dataDiskReserve is the space that a backup leaves free on the disk of a data directory, in bytes. A full disk would
// stop the Raft log.
const dataDiskReserve = 512 << 20

// Dir is a directory of backups. It is never created, because a missing directory may be a file system that is not
// mounted.
type Dir struct {
	Path    string
	reserve uint64 // bytes that Put leaves free
}

var _ destination.Store = Dir{}

// NodeDir returns the backup directory of the node in dataDir.
func NodeDir(path, dataDir string) (Dir, error) {
	var backups, data syscall.Stat_t
	if err := syscall.Stat(path, &backups); err != nil {
		return Dir{}, fmt.Errorf("--backup-dir %s: %w; create the directory, or mount its file system", path, err)
	}
	if syscall.Stat(dataDir, &data) == nil && data.Dev == backups.Dev {
		return Dir{Path: path, reserve: dataDiskReserve}, nil
	}
	return Dir{Path: path}, nil
}

func (d Dir) String() string { return d.Path }

// Close implements destination.Store.
func (d Dir) Close() error { return nil }

// Put implements destination.Store.
func (d Dir) Put(ctx context.Context, name string, r io.Reader) error {
	return WriteFile(filepath.Join(d.Path, name), func(f *os.File) (string, error) {
		defer context.AfterFunc(ctx, func() { _ = f.Close() })()
		_, err := io.Copy(reservingWriter{f, d}, r)
		return "", err
	})
}

// WriteFile calls write with a temporary file of mode 0600. If that succeeds, it syncs the file and renames it to path
// followed by the suffix that write has returned. It fails if path exists and is not a regular file, because the rename
// would replace a link or a pipe, such as /dev/stdout, instead of writing to it.
func WriteFile(path string, write func(*os.File) (suffix string, err error)) error {
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is a directory, link, pipe or device; give the path of a regular file", path)
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*"+temporarySuffix)
	if err != nil {
		return err
	}
	suffix, err := write(f)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path+suffix)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	err = atomicfile.SyncDir(filepath.Dir(path))
	if err == nil || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil // some network file systems cannot sync a directory
	}
	return fmt.Errorf("the file may not survive a power loss: sync directory: %w", err)
}

// reservingWriter fails before the free space falls below the directory's reserve.
type reservingWriter struct {
	w   io.Writer
	dir Dir
}

func (w reservingWriter) Write(p []byte) (int, error) {
	if w.dir.reserve > 0 {
		if usage, err := disk.Usage(w.dir.Path); err == nil && usage.Free < w.dir.reserve+uint64(len(p)) {
			return 0, fmt.Errorf("%s is on the disk of the data directory, which would have less than %d MiB free; "+
				"free some space, or use another disk", w.dir, w.dir.reserve>>20)
		}
	}
	return w.w.Write(p)
}

// Get implements destination.Store.
func (d Dir) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	return OpenFile(ctx, filepath.Join(d.Path, name))
}

// OpenFile opens a file for reading. Once ctx is done, reads fail, also one that is blocked on a pipe.
func OpenFile(ctx context.Context, path string) (io.ReadCloser, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return cancelableFile{f, context.AfterFunc(ctx, func() { _ = f.Close() })}, nil
}

type cancelableFile struct {
	io.ReadCloser
	stop func() bool
}

func (f cancelableFile) Close() error {
	f.stop()
	return f.ReadCloser.Close()
}

// List implements destination.Store. It returns only regular files.
func (d Dir) List(context.Context) (files []destination.File, err error) {
	entries, err := os.ReadDir(d.Path)
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() {
			files = append(files, destination.File{Name: entry.Name(), Size: info.Size()})
		}
	}
	return files, err
}

// Delete implements destination.Store.
func (d Dir) Delete(_ context.Context, name string) error {
	if err := os.Remove(filepath.Join(d.Path, name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
