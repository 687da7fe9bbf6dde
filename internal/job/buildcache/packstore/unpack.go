package packstore

// This file unpacks a whole pack, for the node's tree of it. It needs no index, because each entry is one zstd frame.

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/job/buildcache"
)

// frameName names the file of an entry by its position in the pack.
func frameName(offset, stored int64) string { return fmt.Sprintf("%d-%d", offset, stored) }

// Unpack writes the files of a pack's large entries into dir, which exists. Any job may have written the pack: it returns
// archive.ErrUnsafe if that is invalid, and archive.ErrTooLarge if the entries exceed limit bytes.
func Unpack(ctx context.Context, pack *io.SectionReader, dir string, limit int64) error {
	decoders := newPool(newDecoder)
	defer decoders.close((*zstd.Decoder).Close)
	var room atomic.Int64
	room.Store(limit)

	group, running := errgroup.WithContext(ctx)
	group.SetLimit(poolSize)
	for offset := int64(len(archive.CacheMarker)); offset < pack.Size() && running.Err() == nil; {
		size, err := frameSize(pack, offset)
		if err != nil {
			return errors.Join(invalidPack(err), group.Wait())
		}

		frame, path := io.NewSectionReader(pack, offset, size), filepath.Join(dir, frameName(offset, size))
		if size >= minFile {
			group.Go(func() error { return invalidPack(unpackFrame(decoders, frame, path, &room)) })
		}
		offset += size
	}
	return errors.Join(group.Wait(), ctx.Err())
}

// invalidPack marks an error as the pack's, unless it is nil or has another cause.
func invalidPack(err error) error {
	var errno syscall.Errno
	if err == nil || errors.As(err, &errno) || errors.Is(err, archive.ErrTooLarge) {
		return err
	}
	return fmt.Errorf("%w: %w", archive.ErrUnsafe, err)
}

// frameSize returns the length of the frame at offset, from the headers of its blocks (RFC 8878, section 3.1.1).
func frameSize(pack io.ReaderAt, offset int64) (int64, error) {
	const blockHeaderSize, checksumSize, repeatedByte = 3, 4, 1

	buffer := make([]byte, zstd.HeaderMaxSize)
	n, err := pack.ReadAt(buffer, offset)
	if n == 0 {
		return 0, err
	}
	var header zstd.Header
	if err := header.Decode(buffer[:n]); err != nil {
		return 0, err
	}
	if header.Skippable {
		return int64(header.HeaderSize) + int64(header.SkippableSize), nil
	}

	size := int64(header.HeaderSize)
	for last := false; !last; {
		if n, err := pack.ReadAt(buffer[:blockHeaderSize], offset+size); n < blockHeaderSize {
			return 0, err
		}

		block := int64(buffer[0]) | int64(buffer[1])<<8 | int64(buffer[2])<<16
		last = block&1 != 0
		size += blockHeaderSize
		if kind := block >> 1 & 3; kind == repeatedByte {
			size++
		} else {
			size += block >> 3
		}
	}
	if header.HasCheckSum {
		size += checksumSize
	}
	return size, nil
}

func unpackFrame(decoders *pool[zstd.Decoder], frame io.Reader, path string, room *atomic.Int64) error {
	decoder, err := decoders.get()
	if err != nil {
		return err
	}
	defer decoders.put(decoder)

	if err := decoder.Reset(bufio.NewReader(frame)); err != nil {
		return err
	}
	if _, err := io.CopyN(io.Discard, decoder, buildcache.GoHeaderSize); err != nil {
		return err
	}
	return writeFile(path, limitedReader{decoder, room})
}

// limitedReader fails once the readers that share room have exceeded it.
type limitedReader struct {
	io.Reader
	room *atomic.Int64
}

func (r limitedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if r.room.Add(-int64(n)) < 0 {
		return 0, archive.ErrTooLarge
	}
	return n, err
}
