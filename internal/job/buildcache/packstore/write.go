package packstore

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/joblog/mask"
)

const window = 1 << 20 // of the compression, in bytes

var errSecret = errors.New("they contain a secret")

// Put adds or replaces an entry. It stores nothing if reading body fails.
func (s *Store) Put(tool, key string, body io.Reader) error {
	source := &watchedReader{Reader: body}
	size, err := s.put(keyOf(tool, key), source)
	switch {
	case err == nil:
		s.count(tool, func(u *buildcache.ToolUsage) { u.BytesWritten += size })
	case source.err == nil: // otherwise it is the client's problem
		s.report("some entries of "+tool+" are not stored", err)
	}
	return err
}

// watchedReader records an error other than io.EOF.
type watchedReader struct {
	io.Reader
	err error
}

func (r *watchedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	return n, err
}

func (s *Store) put(key digest, body io.Reader) (size int64, err error) {
	enc, err := s.encoders.get()
	if err != nil {
		return 0, err
	}
	defer s.encoders.put(enc)
	r, err := enc.compress(body, s.cfg.Secrets, s.cfg.Limit)
	if err != nil {
		return 0, err
	}
	r.Key = key
	s.mu.Lock()
	unchanged := s.used[key].Sum == r.Sum
	s.mu.Unlock()
	if unchanged {
		return 0, nil
	}
	e, err := s.appendEntry(r, io.NewSectionReader(enc.spool, 0, r.Stored))
	if err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used[key] = e
	return r.Size, nil
}

// encoder compresses an entry into a file of its own, so that a slow client does not hold up the pack.
type encoder struct {
	zstd         *zstd.Encoder
	spool        *os.File
	buffer, mask []byte
}

func (s *Store) newEncoder() (*encoder, error) {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(window), zstd.WithEncoderCRC(false))
	if err != nil {
		return nil, err
	}
	spool, err := s.cfg.Node.TempFile()
	if err != nil {
		return nil, err
	}
	_ = os.Remove(spool.Name()) // or else with the attempt's directory
	return &encoder{zstd: z, spool: spool, buffer: make([]byte, 128<<10)}, nil
}

// compress writes body to the start of the spool, and returns its sizes and digest.
func (e *encoder) compress(body io.Reader, secrets *mask.Set, limit int64) (r record, err error) {
	sum, spool, scan := sha256.New(), io.NewOffsetWriter(e.spool, 0), secrets.Stream()
	e.zstd.Reset(io.MultiWriter(sum, spool))
	var maskedSize int64
	for ended := false; !ended; {
		n, err := body.Read(e.buffer)
		ended = errors.Is(err, io.EOF)
		if err != nil && !ended {
			return r, err
		}
		e.mask = scan.Append(e.mask[:0], e.buffer[:n])
		r.Size, maskedSize = r.Size+int64(n), maskedSize+int64(len(e.mask))
		if _, err := e.zstd.Write(e.buffer[:n]); err != nil {
			return r, err
		}
		if stored, _ := spool.Seek(0, io.SeekCurrent); stored > limit {
			return r, errFull(limit)
		}
	}
	if maskedSize+int64(len(scan.Close(e.mask[:0]))) != r.Size { // mask.Stars is shorter than any secret
		return r, errSecret
	}
	if err := e.zstd.Close(); err != nil {
		return r, err
	}
	r.Sum = digest(sum.Sum(nil))
	r.Stored, err = spool.Seek(0, io.SeekCurrent)
	return r, err
}

func errFull(limit int64) error {
	return fmt.Errorf("the job has reached this node's limit of %s for a cache", display.Bytes(limit))
}

// appendEntry adds the compressed bytes of r to the current pack, unless this job has already written the same bytes.
func (s *Store) appendEntry(r record, stored io.Reader) (entry, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if same, ok := s.added[r.Sum]; ok {
		same.Key = r.Key
		return same, nil
	}
	if s.written+r.Stored+int64(len(archive.CacheMarker)) > s.cfg.Limit || len(s.added) == maxRecords {
		return entry{}, errFull(s.cfg.Limit)
	}
	if s.current == nil {
		if err := s.startPack(); err != nil {
			return entry{}, err
		}
	}
	p := s.current
	r.Offset = p.Size
	if _, err := io.CopyN(io.NewOffsetWriter(p.file, p.Size), stored, r.Stored); err != nil {
		return entry{}, errors.Join(err, p.file.Truncate(p.Size))
	}
	p.Size, s.written = p.Size+r.Stored, s.written+r.Stored
	s.added[r.Sum] = entry{r, p}
	if p.Size >= s.packSize() {
		return entry{r, p}, s.sealPack()
	}
	return entry{r, p}, nil
}

// startPack creates the current pack. The caller holds writeMu.
func (s *Store) startPack() error {
	file, err := s.cfg.Node.TempFile()
	if err != nil {
		return err
	}
	if _, err := file.WriteString(archive.CacheMarker); err != nil {
		return errors.Join(err, file.Close(), os.Remove(file.Name()))
	}
	p := s.packOf(packInfo{ID: rand.Text(), Size: int64(len(archive.CacheMarker))})
	p.file, s.current, s.written = file, p, s.written+p.Size
	close(p.done)
	return nil
}

// sealPack hands the current pack to the node. Its file stays open for reading. The caller holds writeMu.
func (s *Store) sealPack() error {
	p := s.current
	if p == nil {
		return nil
	}
	s.current = nil
	err := s.cfg.Node.Post(channel.Request{Op: channel.SavePack, Key: p.ID}, p.file.Name())
	p.lost = err != nil
	return err
}
