package blob_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

// TestPathRemembersVerification damages a large blob that Path has verified. A damage that keeps the metadata shows
// whether Path has read the file again.
func TestPathRemembersVerification(t *testing.T) {
	content := strings.Repeat("a", 1<<20)
	damaged := "b" + content[1:]

	// keepingTime restores the modification time after a change.
	keepingTime := func(path string, change func() error) error {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		return errors.Join(change(), os.Chtimes(path, time.Time{}, info.ModTime()))
	}
	overwrite := func(path, data string) error {
		return errors.Join(os.Chmod(path, 0o644), os.WriteFile(path, []byte(data), 0o644))
	}
	rot := func(path string) error { return keepingTime(path, func() error { return overwrite(path, damaged) }) }

	for _, tc := range []struct {
		name     string
		change   func(s *blob.Store, path string) error
		repaired bool
	}{
		{"same metadata", func(_ *blob.Store, path string) error { return rot(path) }, false},
		{"linked and used", func(s *blob.Store, path string) error {
			time.Sleep(10 * time.Minute)
			_, err := s.Path(context.Background(), fsm.Blob{Digest: digestOf(content)})
			return errors.Join(err, os.Link(path, path+".link"), rot(path))
		}, false},
		{"written", func(_ *blob.Store, path string) error { return overwrite(path, damaged) }, true},
		{"written and then opened", func(s *blob.Store, path string) error {
			if err := overwrite(path, damaged); err != nil {
				return err
			}
			f, _, err := s.Open(digestOf(content))
			return errors.Join(err, f.Close())
		}, true},
		{"truncated", func(_ *blob.Store, path string) error {
			return keepingTime(path, func() error { return overwrite(path, content[1:]) })
		}, true},
		{"replaced", func(_ *blob.Store, path string) error {
			return keepingTime(path, func() error {
				return errors.Join(os.WriteFile(path+".new", []byte(damaged), 0o444), os.Rename(path+".new", path))
			})
		}, true},
		{"expired", func(_ *blob.Store, path string) error {
			time.Sleep(2 * time.Hour)
			return rot(path)
		}, true},
		{"scrubbed", func(s *blob.Store, path string) error {
			err := rot(path)
			_ = s.Verify(context.Background(), digestOf(content), -1) // it deletes the file
			return err
		}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, dir := open(t, blob.Config{Fetch: func(context.Context, fsm.NodeID, string) (io.ReadCloser, error) {
					return io.NopCloser(strings.NewReader(content)), nil
				}})
				b := fsm.Blob{Digest: put(t, s, content), Holders: []fsm.NodeID{"a"}}
				if _, err := s.Path(t.Context(), b); err != nil {
					t.Fatal(err)
				}

				if err := tc.change(s, filepath.Join(dir, b.Digest)); err != nil {
					t.Fatal(err)
				}
				path, err := s.Path(t.Context(), b)
				if err != nil {
					t.Fatal(err)
				}

				data, err := os.ReadFile(path)
				if repaired := string(data) == content; err != nil || repaired != tc.repaired {
					t.Errorf("repaired = %v, %v; want %v", repaired, err, tc.repaired)
				}
			})
		})
	}
}
