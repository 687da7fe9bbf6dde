package runner

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

// A ledger file consists of the magic string followed by frames. A frame has the payload length (4 bytes, big
// endian), the CRC-32C of the length and payload (4 bytes), and the payload.
const (
	ledgerMagic     = "narwhal ledger 1\n"
	frameHeaderSize = 8
	maxFrame        = 16 << 20
	compactAt       = 4 << 20 // minimum file size for compaction, in bytes

	// preallocBytes is the space preallocated beyond the end of the file, so that running jobs can still record and
	// report their outcomes when the disk is full. It is replenished when half of it is used.
	preallocBytes = 1 << 20
)

// ErrNotLedger is returned when the ledger file has an unknown format.
var ErrNotLedger = errors.New("not a ledger file, or an unsupported version")

func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

func appendFrame(to, payload []byte) []byte {
	at := len(to)
	to = binary.BigEndian.AppendUint32(to, uint32(len(payload))) // far below maxFrame
	sum := crc32.Update(crc32.Checksum(to[at:], castagnoli()), castagnoli(), payload)
	to = binary.BigEndian.AppendUint32(to, sum)
	return append(to, payload...)
}

// nextFrame splits the first frame off data. ok is false if the frame is incomplete or corrupt.
func nextFrame(data []byte) (payload, rest []byte, ok bool) {
	if len(data) < frameHeaderSize {
		return nil, data, false
	}
	n := binary.BigEndian.Uint32(data)
	if n > maxFrame || uint64(len(data)-frameHeaderSize) < uint64(n) {
		return nil, data, false
	}
	payload, rest = data[frameHeaderSize:frameHeaderSize+n], data[frameHeaderSize+n:]
	sum := crc32.Update(crc32.Checksum(data[:4], castagnoli()), castagnoli(), payload)
	return payload, rest, sum == binary.BigEndian.Uint32(data[4:])
}

// ledgerFile is the file of a ledger. After the first write error, all writes return that error.
type ledgerFile struct {
	path      string
	f         *os.File
	size      int64
	compacted int64 // size after the last compaction
	allocated int64 // offset up to which space is preallocated
	err       error
}

// open reads all complete frames and truncates the file after the last one. Any remainder is a write torn by a
// crash, which was never confirmed to a caller. truncated is its size.
func (lf *ledgerFile) open(path string, each func(payload []byte) error) (truncated int64, err error) {
	lf.path = path
	data, err := os.ReadFile(path) // path is in the data directory, not user input
	if errors.Is(err, os.ErrNotExist) ||
		(err == nil && len(data) < len(ledgerMagic) && bytes.HasPrefix([]byte(ledgerMagic), data)) {
		return int64(len(data)), lf.replace(nil)
	}
	if err != nil {
		return 0, err
	}
	rest, ok := bytes.CutPrefix(data, []byte(ledgerMagic))
	if !ok {
		return 0, ErrNotLedger
	}
	for {
		payload, after, ok := nextFrame(rest)
		if !ok {
			break
		}
		if err := each(payload); err != nil {
			return 0, fmt.Errorf("%w: record at byte %d: %w", ErrNotLedger, len(data)-len(rest), err)
		}
		rest = after
	}
	lf.size = int64(len(data) - len(rest))
	lf.f, err = os.OpenFile(path, os.O_WRONLY, 0o600) // same path as above
	if err != nil {
		return 0, err
	}
	if len(rest) > 0 {
		err = errors.Join(lf.f.Truncate(lf.size), lf.f.Sync())
	}
	if _, serr := lf.f.Seek(lf.size, io.SeekStart); err == nil {
		err = serr
	}
	if err != nil {
		return 0, errors.Join(err, lf.f.Close())
	}
	return int64(len(rest)), lf.preallocate()
}

// preallocate replenishes the space beyond the end of the file if less than half is left. It is not an error if the
// disk is full or the file system does not support preallocation.
func (lf *ledgerFile) preallocate() error {
	if lf.allocated-lf.size > preallocBytes/2 {
		return nil
	}
	err := unix.Fallocate(int(lf.f.Fd()), unix.FALLOC_FL_KEEP_SIZE, lf.size, preallocBytes)
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EINTR) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("preallocate ledger space: %w", err)
	}
	lf.allocated = lf.size + preallocBytes
	return nil
}

// write appends frames and syncs the file.
func (lf *ledgerFile) write(frames []byte) error {
	if lf.err != nil || len(frames) == 0 {
		return lf.err
	}
	_, err := lf.f.Write(frames)
	if err == nil {
		err = lf.f.Sync()
	}
	lf.size += int64(len(frames))
	if err == nil {
		err = lf.preallocate()
	}
	if err != nil {
		lf.err = fmt.Errorf("write ledger: %w", err)
	}
	return lf.err
}

// replace atomically replaces the file with one that holds frames. If it fails with ENOSPC before the rename, the
// old file remains writable.
func (lf *ledgerFile) replace(frames []byte) error {
	if lf.err != nil {
		return lf.err
	}
	f, err := atomicfile.Replace(lf.path, append([]byte(ledgerMagic), frames...))
	if err != nil {
		err = fmt.Errorf("rewrite ledger: %w", err)
		if f != nil || !errors.Is(err, unix.ENOSPC) {
			lf.err = err
		}
		return err
	}
	if lf.f != nil {
		_ = lf.f.Close() // the old file is obsolete
	}
	lf.f = f
	lf.size = int64(len(ledgerMagic) + len(frames))
	lf.compacted, lf.allocated = lf.size, 0
	return lf.preallocate()
}

func (lf *ledgerFile) close() error {
	if lf.err == nil {
		lf.err = errors.New("ledger is closed")
	}
	return lf.f.Close()
}
