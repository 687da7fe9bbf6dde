package testcluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// Disk is a small FUSE file system that simulates disk faults: slow or hanging fsyncs, a full disk, and power loss.
// A power loss discards some of the data written to a file since its last fsync. Creating, renaming and removing
// files is always durable. Disk requires root.
type Disk struct {
	Path string // the mount point

	server  *fuse.Server
	dir     string // a tmpfs that holds Path and backing
	backing string // the directory that stores the files

	syncBlock sync.RWMutex // write-locked while fsyncs hang

	mu            sync.Mutex
	syncDelay     time.Duration // extra duration of each fsync
	files         map[uint64]*unsynced
	lastWriteback time.Time // when writeBack last scanned files
}

// unsynced holds the writes to a file since its last fsync, with the data needed to undo them.
type unsynced struct {
	file   *os.File // opened by Disk, independent of the writer's handle
	since  time.Time
	writes []write
}

// diskSize is the size option of the tmpfs. It is far more than a test node needs.
const diskSize = "512m"

// writebackDelay is the age at which unsynced data becomes durable, like Linux's dirty_expire_centisecs.
const writebackDelay = 30 * time.Second

// write is a change to a range of a file or, if data is nil, a truncation.
type write struct {
	offset  int64
	data    []byte
	oldData []byte // the overwritten bytes, up to the old end of the file
	oldSize int64  // file size before the write
	newSize int64  // file size after a truncation
}

// NewDisk creates a disk in the empty directory dir and mounts it at Disk.Path.
func NewDisk(dir string) (*Disk, error) {
	if err := syscall.Mount("narwhal-test", dir, "tmpfs", 0, "size="+diskSize); err != nil {
		return nil, fmt.Errorf("create disk: %w; this requires root", err)
	}
	d, err := newDisk(dir)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create disk: %w", err), syscall.Unmount(dir, 0))
	}
	return d, nil
}

func newDisk(dir string) (*Disk, error) {
	// A shared mount propagates the unmount in Close to the mount namespaces of other nodes (see bootIDWrapper).
	// Close would otherwise wait for those nodes to exit.
	if err := syscall.Mount("", dir, "", syscall.MS_SHARED, ""); err != nil {
		return nil, err
	}
	d := &Disk{Path: filepath.Join(dir, "mounted"), dir: dir, backing: filepath.Join(dir, "backing"), files: map[uint64]*unsynced{}}
	if err := errors.Join(os.Mkdir(d.Path, 0o700), os.Mkdir(d.backing, 0o700)); err != nil {
		return nil, err
	}
	root, err := fs.NewLoopbackRoot(d.backing)
	if err != nil {
		return nil, err
	}
	rootNode := d.wrapNode(root)
	server, err := fs.Mount(d.Path, rootNode, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, FsName: "narwhal-test", Name: "narwhal"},
	})
	if err != nil {
		return nil, fmt.Errorf("%w; this requires /dev/fuse", err)
	}
	d.server = server
	return d, nil
}

// attachDisk puts the node's data directory on a new Disk, and gives the node its own boot ID.
func (n *Node) attachDisk() error {
	dir := n.Dir + ".disk"
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		n.Disk, err = NewDisk(dir)
	}
	if err != nil {
		return fmt.Errorf("attach a disk to %s: %w", n.Name, err)
	}
	n.Wrapper = n.bootIDWrapper()
	data := filepath.Join(n.Disk.Path, "node")
	return errors.Join(os.Mkdir(data, 0o700), os.Symlink(data, n.Dir), n.reboot())
}

// Slow adds a delay to every fsync.
func (d *Disk) Slow(delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.syncDelay = delay
}

// Hang blocks all fsyncs until resume is called. A process that is blocked in fsync cannot be killed, so call resume
// before killing it. resume may be called more than once.
func (d *Disk) Hang() (resume func()) {
	d.syncBlock.Lock()
	return sync.OnceFunc(d.syncBlock.Unlock)
}

// Fill allocates all free space, as another program's files would.
func (d *Disk) Fill() error {
	f, err := os.Create(d.fillerPath())
	if err != nil {
		return fmt.Errorf("fill disk: %w", err)
	}
	for filled := int64(0); err == nil; {
		var stat syscall.Statfs_t
		if err = syscall.Fstatfs(int(f.Fd()), &stat); err != nil || stat.Bavail == 0 {
			break
		}
		free := int64(stat.Bavail) * stat.Bsize //nolint:gosec // far below 2^63
		err = syscall.Fallocate(int(f.Fd()), 0, filled, free)
		switch {
		case err == nil:
			filled += free
		case errors.Is(err, syscall.ENOSPC): // a node wrote to the disk in the meantime
			err = nil
		}
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("fill disk: %w", err)
	}
	return nil
}

// Free releases the space that Fill allocated.
func (d *Disk) Free() error { return os.Remove(d.fillerPath()) }

func (d *Disk) fillerPath() string { return filepath.Join(d.backing, "others") }

// CutPower simulates a power loss: it discards a random subset of the unsynced writes, and returns their number. No
// file on the disk may be open for writing.
func (d *Disk) CutPower(random *rand.Rand) (lost int, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var errs []error
	for ino, u := range d.files {
		n, err := u.dropRandomWrites(random)
		lost += n
		errs = append(errs, err, u.file.Close())
		delete(d.files, ino)
	}
	return lost, errors.Join(errs...)
}

// Close unmounts the disk.
func (d *Disk) Close() error {
	err := d.server.Unmount()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, u := range d.files {
		err = errors.Join(err, u.file.Close())
	}
	return errors.Join(err, syscall.Unmount(d.dir, syscall.MNT_DETACH)) // the FUSE server may still have open files
}

// undo reverts the unsynced writes, newest first, and returns the reverted writes. It stops at a truncation whose
// freed space has been reused, because a file system reuses space only after the truncation is durable.
func (u *unsynced) undo() ([]write, error) {
	for i, w := range slices.Backward(u.writes) {
		_, err := u.file.WriteAt(w.oldData, w.offset)
		if w.data == nil && errors.Is(err, syscall.ENOSPC) {
			return u.writes[i+1:], u.file.Truncate(w.newSize)
		}
		if err != nil {
			return nil, err
		}
		if err := u.file.Truncate(w.oldSize); err != nil {
			return nil, err
		}
	}
	return u.writes, nil
}

// dropRandomWrites reverts the unsynced writes and reapplies a random subset of them. It returns the number of
// writes that were lost.
func (u *unsynced) dropRandomWrites(random *rand.Rand) (lost int, err error) {
	undone, err := u.undo()
	if err != nil {
		return 0, err
	}
	for _, w := range undone {
		if random.IntN(2) == 0 {
			lost++
			continue
		}
		if w.data == nil {
			err = u.file.Truncate(w.newSize)
		} else {
			_, err = u.file.WriteAt(w.data, w.offset)
		}
		if errors.Is(err, syscall.ENOSPC) { // the space was reused after the undo
			lost++
		} else if err != nil {
			return lost, err
		}
	}
	return lost, nil
}

// recordWrite calls apply to perform w on the file at path, and records how to undo it.
func (d *Disk) recordWrite(path string, w write, apply func() syscall.Errno) syscall.Errno {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return fs.ToErrno(err)
	}
	ino, err := w.saveOld(file)
	if err != nil {
		return fs.ToErrno(errors.Join(err, file.Close()))
	}
	if errno := apply(); errno != 0 { // a failed write, such as on a full disk, needs no undo
		_ = file.Close() // it was only read
		return errno
	}
	return fs.ToErrno(d.addUnsynced(file, ino, w))
}

// saveOld stores the size and data that w is about to change. It returns the file's inode number.
func (w *write) saveOld(file *os.File) (ino uint64, err error) {
	info, err := file.Stat()
	if err != nil {
		return 0, err
	}
	w.oldSize = info.Size()
	n := int64(len(w.data))
	if w.data == nil {
		w.offset, n = w.newSize, w.oldSize-w.newSize
	}
	if n = min(n, w.oldSize-w.offset); n > 0 {
		w.oldData = make([]byte, n)
		if _, err := file.ReadAt(w.oldData, w.offset); err != nil {
			return 0, err
		}
	}
	return info.Sys().(*syscall.Stat_t).Ino, nil
}

// addUnsynced adds w to the unsynced writes of a file. It takes ownership of file.
func (d *Disk) addUnsynced(file *os.File, ino uint64, w write) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.writeBack(time.Now()); err != nil {
		return errors.Join(err, file.Close())
	}
	u := d.files[ino]
	if u == nil {
		u = &unsynced{file: file, since: time.Now()}
		d.files[ino] = u
	} else if err := file.Close(); err != nil {
		return err
	}
	u.writes = append(u.writes, w)
	return nil
}

// writeBack makes the writes durable in files that have been unsynced for writebackDelay. It scans at most once a
// second. The caller must hold mu.
func (d *Disk) writeBack(now time.Time) error {
	if now.Sub(d.lastWriteback) < time.Second {
		return nil
	}
	d.lastWriteback = now
	var errs []error
	for ino, u := range d.files {
		if now.Sub(u.since) >= writebackDelay {
			errs = append(errs, u.file.Close())
			delete(d.files, ino)
		}
	}
	return errors.Join(errs...)
}

// fsync makes a file's writes durable, and then applies the delays of Slow and Hang.
func (d *Disk) fsync(path string) error {
	var stat syscall.Stat_t
	if err := syscall.Stat(path, &stat); err != nil {
		return err
	}
	d.mu.Lock()
	delay, u := d.syncDelay, d.files[stat.Ino]
	delete(d.files, stat.Ino)
	d.mu.Unlock()
	time.Sleep(delay)
	d.syncBlock.RLock()
	defer d.syncBlock.RUnlock()
	if u == nil {
		return nil
	}
	return u.file.Close()
}

// diskNode is a file or directory on a Disk.
type diskNode struct {
	*fs.LoopbackNode
	disk *Disk
}

// WrapChild implements fs.NodeWrapChilder.
func (n *diskNode) WrapChild(_ context.Context, child fs.InodeEmbedder) fs.InodeEmbedder {
	return n.disk.wrapNode(child)
}

func (d *Disk) wrapNode(n fs.InodeEmbedder) fs.InodeEmbedder {
	if plain, ok := n.(*fs.LoopbackNode); ok {
		return &diskNode{plain, d}
	}
	return n
}

// Open implements fs.NodeOpener. Readers bypass FUSE's page cache, which can return zeros for data that is being
// appended. bbolt's files still use the cache, because a shared mapping needs it.
func (n *diskNode) Open(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	f, fuseFlags, errno := n.LoopbackNode.Open(ctx, flags)
	if flags&syscall.O_ACCMODE == syscall.O_RDONLY && !strings.Contains(filepath.Base(n.Path(nil)), ".db") {
		fuseFlags |= fuse.FOPEN_DIRECT_IO
	}
	return n.disk.wrapFile(f), fuseFlags, errno
}

// Create implements fs.NodeCreater.
func (n *diskNode) Create(ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	child, f, fuseFlags, errno := n.LoopbackNode.Create(ctx, name, flags, mode, out)
	return child, n.disk.wrapFile(f), fuseFlags, errno
}

// Setattr implements fs.NodeSetattrer.
func (n *diskNode) Setattr(ctx context.Context, f fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	set := func() syscall.Errno { return n.LoopbackNode.Setattr(ctx, f, in, out) }
	if size, ok := in.GetSize(); ok && f == nil {
		return n.disk.recordWrite(filepath.Join(n.RootData.Path, n.Path(n.Root())), write{newSize: int64(size)}, set)
	}
	return set()
}

// diskFile is an open file on a Disk.
type diskFile struct {
	*fs.LoopbackFile
	disk *Disk
}

func (d *Disk) wrapFile(f fs.FileHandle) fs.FileHandle {
	if open, ok := f.(*fs.LoopbackFile); ok {
		return &diskFile{open, d}
	}
	return f
}

// PassthroughFd implements fs.FilePassthroughFder. It disables passthrough, so that all writes go through Write.
func (f *diskFile) PassthroughFd() (int, bool) { return 0, false }

// path returns a path to the file that stays valid if the file is renamed or removed.
func (f *diskFile) path() string {
	fd, _ := f.LoopbackFile.PassthroughFd()
	return fmt.Sprintf("/proc/self/fd/%d", fd)
}

// Write implements fs.FileWriter.
func (f *diskFile) Write(ctx context.Context, data []byte, offset int64) (uint32, syscall.Errno) {
	var n uint32
	errno := f.disk.recordWrite(f.path(), write{offset: offset, data: bytes.Clone(data)}, func() (errno syscall.Errno) {
		n, errno = f.LoopbackFile.Write(ctx, data, offset)
		return errno
	})
	return n, errno
}

// Setattr implements fs.FileSetattrer.
func (f *diskFile) Setattr(ctx context.Context, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	set := func() syscall.Errno { return f.LoopbackFile.Setattr(ctx, in, out) }
	if size, ok := in.GetSize(); ok {
		return f.disk.recordWrite(f.path(), write{newSize: int64(size)}, set)
	}
	return set()
}

// Fsync implements fs.FileFsyncer. It does not sync the backing file, because the power loss is only simulated.
func (f *diskFile) Fsync(context.Context, uint32) syscall.Errno {
	return fs.ToErrno(f.disk.fsync(f.path()))
}
