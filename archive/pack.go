package archive

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"
)

// PackOptions selects the contents of an archive.
type PackOptions struct {
	Places
	// Paths are files, directories or patterns (** matches any depth). Each is relative to Root, absolute, or under
	// ~. A directory is included recursively. An entry that starts with "!" excludes its matches from the entries
	// before it.
	Paths []string
	// Exclude lists patterns of entry names to omit. Excluding a directory also excludes its contents.
	Exclude []string
	// Subsets replaces Paths and Exclude if the files are to be selectable by name. HardLinks must then be false.
	Subsets []Subset
	// Limit is the maximum total size of the files in bytes. The default is that of Limits.Bytes.
	Limit int64
	// MaxFiles is the maximum number of entries. Default: 1,000,000.
	MaxFiles int
	// HardLinks preserves hard links instead of storing each file separately. Only Unpack supports such entries;
	// Open cannot read them.
	HardLinks bool
	// FollowLinks lets a path lead out of Root through a symbolic link to a directory, as in
	// "link/", "link/file" or "link/*.jar". Set it only inside a job's container. Without it,
	// such a path is ErrOutsideLink. All other links are stored as links.
	FollowLinks bool
	// Cache starts the archive with CacheMarker.
	Cache bool
}

// CacheMarker lets a node tell a cache from an artifact without the replicated state. It is a skippable zstd frame
// (RFC 8878, section 3.1.2), which every decoder ignores.
const CacheMarker = "\x50\x2a\x4d\x18" + "\x0d\x00\x00\x00" + "narwhal cache"

// Entry is one file of an archive.
type Entry struct {
	Path    string      `json:"path"`
	Size    int64       `json:"size"` // bytes
	Mode    fs.FileMode `json:"mode"` // includes the type bits
	ModTime time.Time   `json:"mod_time"`
	Link    string      `json:"link,omitempty"` // target of a symbolic or hard link
	// Subsets holds the names of the subsets that the entry belongs to, separated by commas. A slash stands for a
	// comma in a name.
	Subsets string `json:"subsets,omitempty"`
}

// Summary describes an archive's contents.
type Summary struct {
	Files   int     // regular files and links
	Bytes   int64   // total size of the files
	Entries []Entry // in archive order; includes directories
	// Missing lists the paths that matched nothing. Only Pack sets it.
	Missing []string
	// Skipped lists unsupported files, such as sockets, and files that were deleted during packing. For Unpack, it
	// lists the links that UnpackOptions.SkipOutsideLinks left out.
	Skipped []string
	// Warnings describe paths whose symbolic links left files out of the archive. Only Pack sets it.
	Warnings []string
}

func (s *Summary) add(e Entry) {
	s.Entries = append(s.Entries, e)
	if !e.Mode.IsDir() {
		s.Files++
		s.Bytes += e.Size
	}
}

const (
	// smallFileSize is the size up to which files are read or written in parallel.
	smallFileSize = 256 << 10
	// queueDepth is the number of entries in flight. Their buffers total at most 16 MiB.
	queueDepth = 64
	// modeBits are the mode bits that an archive preserves.
	modeBits = 0o777
)

// workers returns the number of files to open concurrently. It exceeds the CPU count because opening and closing
// files mostly waits for the disk or for locks.
func workers() int { return 2 * runtime.GOMAXPROCS(0) }

// buffers holds buffers of smallFileSize bytes.
var buffers = sync.Pool{New: func() any { b := make([]byte, smallFileSize); return &b }}

// Pack writes an archive to w. After any error, the caller must discard the output.
func Pack(ctx context.Context, w io.Writer, opts PackOptions) (Summary, error) {
	p := &packer{opts: opts, ordered: make(chan *item, queueDepth), reads: make(chan *item, queueDepth)}
	p.usage, p.deleted = newUsage(Limits{Bytes: max(opts.Limit, 0), Entries: opts.MaxFiles}), make(map[string]bool)
	if err := p.pack(ctx, w); err != nil {
		return Summary{}, fmt.Errorf("pack: %w", err)
	}
	return p.summary, nil
}

// packer holds the state of one Pack call. One goroutine walks the files, several read the small ones, and one
// writes the entries in walk order.
type packer struct {
	opts     PackOptions
	ordered  chan *item
	reads    chan *item
	summary  Summary // Missing and Warnings come from the walker, the rest from the writer
	usage    usage
	deleted  map[string]bool // files that were deleted during packing, by entry name
	missing  []string
	warnings []string
}

// item is an entry passed from the walker to the writer.
type item struct {
	Entry
	base  string     // name within dir
	dir   *sharedDir // held until the file has been opened
	ready chan struct{}
	data  *[]byte // contents of a small file; from buffers
	n     int     // bytes used in data
	skip  bool    // unsupported file type
	err   error
}

func (p *packer) pack(ctx context.Context, w io.Writer) error {
	if p.opts.Cache {
		if _, err := io.WriteString(w, CacheMarker); err != nil {
			return err
		}
	}
	z, err := newFrameWriter(w, zstd.WithEncoderConcurrency(runtime.GOMAXPROCS(0)), zstd.WithConcurrentBlocks(true))
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer close(p.ordered)
		defer close(p.reads)
		return p.walk(ctx)
	})
	for range workers() {
		g.Go(func() error {
			for it := range p.reads {
				it.read()
				close(it.ready)
			}
			return nil
		})
	}
	g.Go(func() error { return p.write(ctx, tar.NewWriter(z)) })
	err = g.Wait()
	for it := range p.ordered { // left over after an error
		it.release()
	}
	p.summary.Missing, p.summary.Warnings = p.missing, p.warnings
	return errors.Join(err, z.Close())
}

// read reads a small file into memory.
func (it *item) read() {
	f, err := it.open()
	if err != nil {
		it.err = err
		return
	}
	it.data, _ = buffers.Get().(*[]byte)
	it.n, err = io.ReadFull(f, (*it.data)[:it.Size])
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		err = nil // the file shrank; store what was read
	}
	it.err = errors.Join(err, f.Close())
}

// open opens the file that the walker found, and releases its directory.
func (it *item) open() (*os.File, error) {
	f, err := it.dir.root.OpenFile(it.base, os.O_RDONLY|noFollow, 0)
	err = errors.Join(err, it.dir.release())
	it.dir = nil
	if err == nil {
		var info fs.FileInfo
		if info, err = f.Stat(); err == nil && info.Mode().IsRegular() {
			return f, nil
		}
		err = errors.Join(err, f.Close(), errNotFile)
	}
	return nil, err
}

var errNotFile = errors.New("file changed type during packing")

// awaitRead waits until no reader uses the item.
func (it *item) awaitRead() {
	if it.ready != nil {
		<-it.ready
	}
}

func (it *item) release() {
	if it.dir != nil {
		_ = it.dir.release() // opened only for reading
		it.dir = nil
	}
	if it.data != nil {
		buffers.Put(it.data)
		it.data = nil
	}
}

// write writes the entries to the archive in order.
func (p *packer) write(ctx context.Context, tw *tar.Writer) error {
	for it := range p.ordered {
		it.awaitRead()
		if err := ctx.Err(); err != nil {
			it.release()
			return err
		}
		err := p.writeOne(ctx, tw, it)
		it.release()
		if err != nil {
			return fmt.Errorf("%.200s: %w", it.Path, err)
		}
	}
	return errors.Join(ctx.Err(), tw.Close())
}

func (p *packer) writeOne(ctx context.Context, tw *tar.Writer, it *item) (err error) {
	var src *os.File
	if it.ready != nil {
		it.Size, err = int64(it.n), it.err
	} else if it.dir != nil {
		src, err = it.open()
	}
	if errors.Is(err, fs.ErrNotExist) {
		p.deleted[it.Path] = true
	}
	if it.skip || p.deleted[it.Path] || it.Mode.IsRegular() && p.deleted[it.Link] {
		p.summary.Skipped = append(p.summary.Skipped, it.Path)
		return nil
	}
	if err != nil {
		return err
	}
	if src != nil {
		defer func() { err = errors.Join(err, src.Close()) }()
	}
	if err := p.writeHeader(tw, it.Entry); err != nil {
		return err
	}
	p.summary.add(it.Entry)
	if src != nil {
		return copyAll(ctx, tw, src, it.Size)
	}
	if it.data != nil {
		_, err = tw.Write((*it.data)[:it.n])
	}
	return err
}

// writeHeader starts an entry, unless a reader would reject it.
func (p *packer) writeHeader(tw *tar.Writer, e Entry) error {
	h := e.header()
	if n := max(len(h.Name), len(h.Linkname)); n > maxName {
		return fmt.Errorf("%w: the path has %d bytes, and the limit is %d; shorten or exclude it", ErrTooLarge, n, maxName)
	}
	if err := p.usage.add(e); err != nil {
		return err
	}
	return tw.WriteHeader(h)
}

// copyAll copies exactly size bytes, even if the file has grown.
func copyAll(ctx context.Context, w io.Writer, r io.Reader, size int64) error {
	buf, _ := buffers.Get().(*[]byte)
	defer buffers.Put(buf)
	for remaining := size; remaining > 0; {
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := io.ReadFull(r, (*buf)[:min(remaining, smallFileSize)])
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return errors.New("file shrank during packing")
		}
		if err != nil {
			return err
		}
		if _, err := w.Write((*buf)[:n]); err != nil {
			return err
		}
		remaining -= int64(n)
	}
	return nil
}

func (e *Entry) header() *tar.Header {
	modTime := e.ModTime.Truncate(time.Second) // package tar would round it, possibly into the future
	h := &tar.Header{Name: e.Path, Mode: int64(e.Mode & modeBits), ModTime: modTime, Linkname: e.Link}
	if e.Subsets != "" {
		h.PAXRecords = map[string]string{subsetsRecord: subsetsPrefix + e.Subsets}
	}
	switch {
	case e.Mode.IsDir():
		h.Typeflag, h.Name = tar.TypeDir, e.Path+"/"
	case e.Mode&fs.ModeSymlink != 0:
		h.Typeflag = tar.TypeSymlink
	case e.Link != "":
		h.Typeflag = tar.TypeLink
	default:
		h.Typeflag, h.Size = tar.TypeReg, e.Size
	}
	return h
}
