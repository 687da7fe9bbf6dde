package results

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"

	"github.com/codepr/narwhal/internal/lib/display"
)

// upload is a file that arrives in parts, in any order. A part that is sent again replaces the earlier one.
type upload struct {
	scratch *scratch
	limit   int64 // bytes; 0 means no limit

	mu     sync.Mutex
	parts  map[string]part // by block ID, or by offset in decimal
	stored int64           // total size of parts
	order  []string        // the keys of the parts that form the file, once they are known
}

type part struct {
	path string
	size int64
}

func tooLarge(limit int64) error {
	return errorf(http.StatusRequestEntityTooLarge, "the upload exceeds this node's limit of %s; list fewer paths",
		display.Bytes(limit))
}

// put stores a part.
func (u *upload) put(key string, body io.Reader) error {
	if u.limit > 0 {
		body = io.LimitReader(body, u.limit+1)
	}
	path, size, err := u.scratch.write(func(w io.Writer) error {
		_, err := io.Copy(w, body)
		return err
	})
	if err != nil {
		return err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	old, replaces := u.parts[key]
	if u.limit > 0 && u.stored-old.size+size > u.limit {
		remove(path)
		return tooLarge(u.limit)
	}
	if replaces {
		remove(old.path)
	}
	if u.parts == nil {
		u.parts = make(map[string]part)
	}
	u.parts[key], u.stored = part{path, size}, u.stored-old.size+size
	return nil
}

// putRange stores the body of a request as the part that its Content-Range header names.
func (u *upload) putRange(r *http.Request) error {
	var start int64
	if _, err := fmt.Sscanf(r.Header.Get("Content-Range"), "bytes %d-", &start); err != nil || start < 0 {
		return errorf(http.StatusBadRequest, "the request needs a Content-Range header such as \"bytes 0-99/*\"")
	}
	return u.put(strconv.FormatInt(start, 10), r.Body)
}

// commit sets the parts that form the file.
func (u *upload) commit(keys []string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	var size int64
	for _, key := range keys {
		p, ok := u.parts[key]
		if !ok {
			return errorf(http.StatusBadRequest, "block %.100q was not uploaded", key)
		}
		size += p.size
	}
	if u.limit > 0 && size > u.limit { // a list can repeat a block
		return tooLarge(u.limit)
	}
	u.order = keys
	return nil
}

// commitRanges commits the parts of putRange. They must have no gap and no overlap.
func (u *upload) commitRanges() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.order = nil
	rest := maps.Clone(u.parts)
	for offset := int64(0); len(rest) > 0; {
		key := strconv.FormatInt(offset, 10)
		p, ok := rest[key]
		if !ok {
			return errorf(http.StatusBadRequest, "the upload is incomplete: no part starts at byte %d", offset)
		}
		delete(rest, key)
		u.order, offset = append(u.order, key), offset+p.size
	}
	return nil
}

// open returns the committed file and its size. The caller must close it.
func (u *upload) open() (content io.ReadCloser, size int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	r := &partReader{}
	for _, key := range u.order {
		r.paths, size = append(r.paths, u.parts[key].path), size+u.parts[key].size
	}
	return r, size
}

// assemble writes prefix and the committed file to a new file, and deletes the parts. size is the client's count.
func (u *upload) assemble(prefix string, size int64) (path string, err error) {
	defer u.discard()
	content, received := u.open()
	defer content.Close()
	if received != size {
		return "", errorf(http.StatusBadRequest, "the upload is incomplete: %d of %d bytes have arrived", received, size)
	}
	path, _, err = u.scratch.write(func(w io.Writer) error {
		if _, err := io.WriteString(w, prefix); err != nil {
			return err
		}
		_, err := io.Copy(w, content)
		return err
	})
	return path, err
}

func (u *upload) discard() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for p := range maps.Values(u.parts) {
		remove(p.path)
	}
	u.parts, u.order, u.stored = nil, nil, 0
}

// partReader reads files one after another. It keeps only one of them open.
type partReader struct {
	paths []string
	file  *os.File
}

func (r *partReader) Read(p []byte) (n int, err error) {
	for n == 0 && err == nil && len(p) > 0 {
		if r.file == nil {
			if len(r.paths) == 0 {
				return 0, io.EOF
			}
			if r.file, err = os.Open(r.paths[0]); err != nil {
				return 0, err
			}
			r.paths = slices.Delete(r.paths, 0, 1)
		}
		if n, err = r.file.Read(p); errors.Is(err, io.EOF) {
			err = r.Close()
		}
	}
	return n, err
}

func (r *partReader) Close() (err error) {
	if r.file != nil {
		err, r.file = r.file.Close(), nil
	}
	return err
}
