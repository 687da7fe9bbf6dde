package s3test

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"net/http"

	"github.com/johannesboyne/gofakes3"
)

// pageSize is the maximum number of objects in a list response. It is small so that tests exercise pagination.
const pageSize = 3

// lastModified is the metadata key under which gofakes3 stores an object's modification time.
const lastModified = "Last-Modified"

// backend wraps the in-memory store with small pages, settable modification times and corrupt downloads.
type backend struct {
	gofakes3.Backend
	server *Server
}

// ListBucket takes modification times from the metadata, which Set can change. The store would report upload times.
func (b backend) ListBucket(name string, prefix *gofakes3.Prefix, page gofakes3.ListBucketPage) (*gofakes3.ObjectList, error) {
	if page.MaxKeys == 0 || page.MaxKeys > pageSize {
		page.MaxKeys = pageSize
	}
	list, err := b.Backend.ListBucket(name, prefix, page)
	if err != nil {
		return nil, err
	}
	for _, entry := range list.Contents {
		head, err := b.HeadObject(name, entry.Key)
		if err != nil {
			continue // deleted since the listing
		}
		at, err := http.ParseTime(head.Metadata[lastModified])
		if err != nil {
			return nil, err
		}
		entry.LastModified = gofakes3.NewContentTime(at)
	}
	return list, nil
}

// GetObject omits the checksums of corrupted content, so that the SDK passes it on to the code under test.
func (b backend) GetObject(bucket, key string, byteRange *gofakes3.ObjectRangeRequest) (*gofakes3.Object, error) {
	o, err := b.Backend.GetObject(bucket, key, byteRange)
	corrupt := b.server.currentFaults().CorruptData
	if err != nil || corrupt == nil {
		return o, err
	}
	return &gofakes3.Object{
		Name: key, Hash: o.Hash, Metadata: map[string]string{lastModified: o.Metadata[lastModified]},
		Size: int64(len(corrupt)), Contents: io.NopCloser(bytes.NewReader(corrupt)),
	}, o.Contents.Close()
}

// editObjects passes a copy of all objects to edit. It writes back only the differences, so that concurrent uploads
// and deletions of other objects are preserved.
func (s *Server) editObjects(edit func(map[string]Object) map[string]Object) error {
	before, err := s.readObjects()
	if err != nil {
		return err
	}
	after := maps.Clone(before)
	for key, o := range after {
		after[key] = Object{bytes.Clone(o.Data), o.ModTime}
	}
	after = edit(after)
	for key := range before {
		if _, ok := after[key]; !ok {
			_, deleteErr := s.store.DeleteObject(s.bucket, key)
			err = errors.Join(err, deleteErr)
		}
	}
	for key, o := range after {
		if old, ok := before[key]; !ok || !old.ModTime.Equal(o.ModTime) || !bytes.Equal(old.Data, o.Data) {
			meta := map[string]string{lastModified: o.ModTime.UTC().Format(http.TimeFormat)}
			_, putErr := s.store.PutObject(s.bucket, key, meta, bytes.NewReader(o.Data), int64(len(o.Data)), nil)
			err = errors.Join(err, putErr)
		}
	}
	return err
}

func (s *Server) readObjects() (map[string]Object, error) {
	list, err := s.store.ListBucket(s.bucket, nil, gofakes3.ListBucketPage{})
	if err != nil {
		return nil, err
	}
	objects := make(map[string]Object)
	for _, entry := range list.Contents {
		o, err := s.store.GetObject(s.bucket, entry.Key, nil)
		if gofakes3.HasErrorCode(err, gofakes3.ErrNoSuchKey) {
			continue // deleted since the listing
		} else if err != nil {
			return nil, err
		}
		data, readErr := io.ReadAll(o.Contents)
		at, timeErr := http.ParseTime(o.Metadata[lastModified])
		if err := errors.Join(readErr, timeErr, o.Contents.Close()); err != nil {
			return nil, err
		}
		objects[entry.Key] = Object{data, at}
	}
	return objects, nil
}
