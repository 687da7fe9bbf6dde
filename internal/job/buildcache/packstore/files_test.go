package packstore

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/job/buildcache"
)

// largeEntries is the number of entries in the pack of newViewCluster.
const largeEntries = 16

// largeEntry has raw, compressed and run-length blocks.
func largeEntry(i int) string {
	return noise(i, 2*minFile) + strings.Repeat("\x00", 400<<10) + noise(i, i%2*4<<10) + strconv.Itoa(i)
}

// viewCluster has jobs with views, which Unpack creates.
type viewCluster struct {
	*cluster
	mount  func(ctx context.Context, staged, dir string) error
	mounts atomic.Int32
}

// newViewCluster returns a cluster with one pack of the job "build".
func newViewCluster(t *testing.T) *viewCluster {
	c := &viewCluster{cluster: newCluster(t)}
	c.mount = func(ctx context.Context, staged, dir string) error {
		data, err := os.ReadFile(filepath.Join(c.dir, staged))
		return errors.Join(err, os.Mkdir(dir, 0o755), unpackBytes(ctx, data, dir, 1<<30))
	}

	j := c.open("build")
	for i := range largeEntries {
		j.put(strconv.Itoa(i), largeEntry(i))
		j.put("small"+strconv.Itoa(i), strings.Repeat("x", i))
	}
	j.Close()
	return c
}

func unpackBytes(ctx context.Context, pack []byte, dir string, limit int64) error {
	return Unpack(ctx, io.NewSectionReader(bytes.NewReader(pack), 0, int64(len(pack))), dir, limit)
}

func (c *viewCluster) open(name string) job {
	cfg := c.config(name)
	cfg.Limit = defaultLimit
	cfg.Dir = c.t.TempDir()
	cfg.ViewDir = c.t.TempDir()
	cfg.Mount = func(ctx context.Context, staged, dir string) error {
		c.mounts.Add(1)
		return c.mount(ctx, staged, dir)
	}
	return job{Open(c.t.Context(), cfg), c.t}
}

// wantFile checks a large entry, and returns the path of its file.
func (j job) wantFile(i int, inView, wantMounted bool) string {
	j.t.Helper()
	body, size, path, found := j.GetFile(j.t.Context(), "go", strconv.Itoa(i), inView)
	if !found {
		j.t.Fatalf("entry %d is missing", i)
	}
	defer body.Close()

	header, err := io.ReadAll(body)
	rest, readErr := os.ReadFile(path)
	if err := errors.Join(err, readErr); err != nil || size != buildcache.GoHeaderSize || string(header)+string(rest) != largeEntry(i) {
		j.t.Errorf("entry %d differs: a header of %d bytes and a file of %d, error %v", i, len(header), len(rest), err)
	}
	if mounted := strings.HasPrefix(path, j.cfg.ViewDir); mounted != wantMounted {
		j.t.Errorf("entry %d is in a view: %t, want %t", i, mounted, wantMounted)
	}
	return path
}

func TestNextRunReadsFromView(t *testing.T) {
	c := newViewCluster(t)
	j := c.open("build")
	j.wantFile(0, false, false)
	if c.mounts.Load() != 0 {
		t.Error("a container that sees no view has caused one")
	}

	var size int64
	for i := 1; i < largeEntries; i++ {
		j.wantFile(i, true, true)
		size += int64(len(largeEntry(i)))
	}
	if _, _, _, found := j.GetFile(t.Context(), "go", "other", true); found {
		t.Error("an entry that was never stored is found")
	}

	want := buildcache.ToolUsage{Tool: "go", Hits: largeEntries, Misses: 1, BytesRead: size + int64(len(largeEntry(0)))}
	if got := j.Close(); got[0] != want || c.mounts.Load() != 1 {
		t.Errorf("the usage is %+v after %d mounts, want %+v after one", got, c.mounts.Load(), want)
	}
}

func TestFewEntriesNeedNoView(t *testing.T) {
	c := newViewCluster(t)
	j := c.open("lint")
	defer j.Close()

	j.wantFile(0, true, false)
	j.wantFile(1, true, false)
	if c.mounts.Load() != 0 {
		t.Error("two entries have caused a view")
	}

	for i := 2; i < largeEntries/2; i++ {
		j.wantFile(i, false, false)
	}
	j.wantFile(largeEntries-1, true, true)
}

func TestRemovedFilesAreWrittenAgain(t *testing.T) {
	j := newViewCluster(t).open("build")
	defer j.Close()

	for _, mounted := range []bool{true, false, false} {
		if err := os.Remove(j.wantFile(0, true, mounted)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFailedViewIsNoMiss(t *testing.T) {
	for name, mount := range map[string]func(context.Context, string, string) error{
		"error": func(context.Context, string, string) error { return errors.New("no overlay") },
		"hang":  func(ctx context.Context, _, _ string) error { <-ctx.Done(); return ctx.Err() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newViewCluster(t)
				c.mount = mount
				j := c.open("build")
				defer j.Close()

				j.wantFile(0, true, false)
				j.wantFile(1, true, false)
				if c.mounts.Load() != 1 {
					t.Errorf("the job has asked for %d views, want 1", c.mounts.Load())
				}
			})
		})
	}
}

func TestEntryWithoutFileIsInBody(t *testing.T) {
	j := newViewCluster(t).open("build")
	defer j.Close()
	if err := os.Remove(j.cfg.Dir); err != nil {
		t.Fatal(err)
	}

	for key, want := range map[string]string{"0": largeEntry(0), "small3": "xxx"} {
		body, _, path, found := j.GetFile(t.Context(), "go", key, false)
		if !found {
			t.Fatalf("%s is missing", key)
		}
		got, err := io.ReadAll(body)
		if err = errors.Join(err, body.Close()); err != nil || path != "" || string(got) != want {
			t.Errorf("%s has %d bytes and the path %q, error %v", key, len(got), path, err)
		}
	}
}

func TestUnpackRejectsInvalidPacks(t *testing.T) {
	c := newViewCluster(t)
	pack, err := os.ReadFile(filepath.Join(c.dir, c.packs[0]))
	if err != nil {
		t.Fatal(err)
	}

	if err := unpackBytes(t.Context(), pack, t.TempDir(), 1<<20); !errors.Is(err, archive.ErrTooLarge) {
		t.Errorf("a pack beyond the limit: %v", err)
	}
	if err := unpackBytes(t.Context(), pack, filepath.Join(t.TempDir(), "missing"), 1<<30); err == nil || errors.Is(err, archive.ErrUnsafe) {
		t.Errorf("a failure of the disk: %v", err)
	}

	start := len(archive.CacheMarker)
	for name, data := range map[string][]byte{
		"cut in a header": pack[:start+2],
		"cut in a block":  pack[:start+minFile],
		"no frame":        []byte(archive.CacheMarker + noise(1, minFile)),
	} {
		if err := unpackBytes(t.Context(), data, t.TempDir(), 1<<30); !errors.Is(err, archive.ErrUnsafe) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
