package packstore

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/internal/job/buildcache"
)

// entry is a record with its pack.
type entry struct {
	record
	pack *pack
}

// stored returns the entry's compressed bytes. Its pack must be available.
func (e entry) stored() io.Reader { return io.NewSectionReader(e.pack.file, e.Offset, e.Stored) }

func (e entry) verify() error {
	sum := sha256.New()
	if _, err := io.Copy(sum, io.LimitReader(e.stored(), e.Stored)); err != nil { // the limit sizes the buffer
		return err
	}
	if digest(sum.Sum(nil)) != e.Sum {
		return errors.New("it does not match its digest")
	}
	return nil
}

// Get returns an entry, and counts a hit or a miss. The caller must close body.
func (s *Store) Get(ctx context.Context, tool, key string) (body io.ReadCloser, size int64, found bool) {
	e, found := s.find(ctx, keyOf(tool, key))
	return s.open(tool, e, found)
}

// open completes Get with the results of find.
func (s *Store) open(tool string, e entry, found bool) (body io.ReadCloser, size int64, ok bool) {
	if found {
		var err error
		if body, err = s.decompress(e); err != nil {
			s.report("ignoring an entry", err)
		}
	}
	if body == nil {
		s.count(tool, func(u *buildcache.ToolUsage) { u.Misses++ })
		return nil, 0, false
	}
	s.countHit(tool, e)
	return body, e.Size, true
}

func (s *Store) countHit(tool string, e entry) {
	s.count(tool, func(u *buildcache.ToolUsage) {
		u.Hits++
		u.BytesRead += e.Size
	})
}

// Has is like Get, but counts nothing. An entry that it finds stays available until the job ends.
func (s *Store) Has(ctx context.Context, tool, key string) (size int64, found bool) {
	e, found := s.find(ctx, keyOf(tool, key))
	return e.Size, found
}

// find returns the most specific version of an entry that is available and intact.
func (s *Store) find(ctx context.Context, key digest) (entry, bool) {
	s.mu.Lock()
	e, ok := s.used[key]
	s.mu.Unlock()
	if ok || !s.await(ctx, &s.loading) {
		return e, ok
	}
	for _, x := range s.indexes {
		r, ok := x.find(key)
		if !ok || !s.isAvailable(ctx, x.packs[r.Pack]) {
			continue
		}
		e := entry{r, x.packs[r.Pack]}
		if err := e.verify(); err != nil {
			s.report("ignoring an entry", err)
			continue
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if added, ok := s.used[key]; ok { // by a concurrent call
			return added, true
		}
		s.used[key] = e
		return e, true
	}
	return entry{}, false
}

func newDecoder() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window), zstd.WithDecoderLowmem(false))
}

func (s *Store) decompress(e entry) (io.ReadCloser, error) {
	decoder, err := s.decoders.get()
	release := s.decoders.put
	if errors.Is(err, errBusy) { // a miss would break the promise of Has
		decoder, err = newDecoder()
		release = (*zstd.Decoder).Close
	}
	if err != nil {
		return nil, err
	}
	if err := decoder.Reset(bufio.NewReader(e.stored())); err != nil {
		release(decoder)
		return nil, err
	}
	return body{decoder, sync.OnceFunc(func() { release(decoder) })}, nil
}

// body is a decoder that is released when it is closed. Its WriteTo saves a copy.
type body struct {
	*zstd.Decoder
	release func()
}

func (b body) Close() error {
	b.release()
	return nil
}
