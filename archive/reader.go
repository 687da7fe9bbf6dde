package archive

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"strings"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"
)

const (
	maxWindow  = 64 << 20 // largest zstd window, in bytes
	maxTrailer = 1 << 20  // bytes allowed after the end of the tar
)

// reader iterates over an archive's entries and enforces the limits. The caller must close it.
type reader struct {
	ctx        context.Context // of the current call
	tar        *tar.Reader
	content    *decompressedReader
	zstd       *zstd.Decoder
	compressed atomic.Int64 // compressed bytes read
	usage
}

func newReader(ctx context.Context, r io.Reader, limits Limits) (*reader, error) {
	out := &reader{ctx: ctx, usage: newUsage(limits)}
	z, err := zstd.NewReader(countingReader{r, &out.compressed}, zstd.WithDecoderMaxWindow(maxWindow),
		zstd.WithDecoderMaxMemory(math.MaxInt64))
	if err != nil {
		return nil, err
	}
	out.zstd, out.content = z, &decompressedReader{r: z, owner: out}
	out.tar = tar.NewReader(out.content)
	return out, nil
}

func (r *reader) close() { r.zstd.Close() }

// countingReader counts the bytes read. The count is atomic because the decoder may read in its own goroutine.
type countingReader struct {
	r io.Reader
	n *atomic.Int64
}

func (c countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n.Add(int64(n))
	return n, err
}

// decompressedReader reads the tar stream and enforces Limits.Ratio. It counts headers too, since they can also form
// a decompression bomb.
type decompressedReader struct {
	r     io.Reader
	owner *reader
	n     int64
}

func (r *decompressedReader) Read(p []byte) (int, error) {
	if err := r.owner.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := r.r.Read(p)
	r.n += int64(n)
	if packed := r.owner.compressed.Load(); r.n > ratioThreshold && r.n/max(packed, 1) > r.owner.limits.Ratio {
		return n, fmt.Errorf("%w: %d bytes expanded to %d; the ratio limit is %d", ErrTooLarge, packed, r.n, r.owner.limits.Ratio)
	}
	return n, err
}

// next returns the next entry, or io.EOF at the end of a complete archive.
func (r *reader) next() (Entry, error) {
	h, err := r.tar.Next()
	if errors.Is(err, io.EOF) {
		return Entry{}, r.checkTrailer()
	}
	if err != nil {
		return Entry{}, r.wrapError(err)
	}
	e, err := entryOf(h)
	if err != nil {
		return Entry{}, err
	}
	return e, r.add(e)
}

// checkTrailer reads the data after the end of the tar, because the zstd checksum comes last. It returns io.EOF on
// success.
func (r *reader) checkTrailer() error {
	n, err := io.Copy(io.Discard, io.LimitReader(r.content, maxTrailer+1))
	if err == nil && r.content.n < 1024 {
		err = io.ErrUnexpectedEOF // shorter than tar's two end blocks
	}
	if err != nil {
		return r.wrapError(err)
	}
	if n > maxTrailer {
		return fmt.Errorf("%w: unexpected data after the end", ErrCorrupt)
	}
	return io.EOF
}

// wrapError classifies a stream error as a cancellation, an exceeded limit or corruption.
func (r *reader) wrapError(err error) error {
	if cause := r.ctx.Err(); cause != nil {
		return cause
	}
	if errors.Is(err, ErrTooLarge) {
		return err
	}
	return fmt.Errorf("%w: after %d entries and %d bytes: %w", ErrCorrupt, r.count, r.compressed.Load(), err)
}

// entryOf converts a tar header, and rejects any that Pack would not write.
func entryOf(h *tar.Header) (Entry, error) {
	e := Entry{Path: strings.TrimSuffix(h.Name, "/"), Mode: fs.FileMode(h.Mode) & modeBits, ModTime: h.ModTime}
	e.Subsets = subsetsOf(h)
	switch h.Typeflag {
	case tar.TypeReg:
		e.Size = h.Size
	case tar.TypeDir:
		e.Mode |= fs.ModeDir
	case tar.TypeSymlink:
		e.Mode |= fs.ModeSymlink
		e.Link = h.Linkname
	case tar.TypeLink:
		e.Link = h.Linkname
	default:
		return Entry{}, fmt.Errorf("%w: %q is not a file, directory or link (type %q)", ErrUnsafe, h.Name, h.Typeflag)
	}
	if len(h.Name) > maxName || len(h.Linkname) > maxName || strings.ContainsRune(h.Name+h.Linkname, 0) {
		return Entry{}, fmt.Errorf("%w: invalid file name %.80q", ErrUnsafe, h.Name)
	}
	if e.Link == "" && (h.Typeflag == tar.TypeSymlink || h.Typeflag == tar.TypeLink) || e.Size < 0 {
		return Entry{}, fmt.Errorf("%w: %q has an empty link target or a negative size", ErrUnsafe, h.Name)
	}
	if !validEntryName(e.Path) {
		return Entry{}, fmt.Errorf("%w: invalid file name %q", ErrUnsafe, h.Name)
	}
	return e, nil
}
