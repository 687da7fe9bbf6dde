package runner

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/internal/job/pullcache"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// smallDisk mounts a 64 MiB file system and returns its path.
func smallDisk(t *testing.T) string {
	t.Helper()
	needs.Root(t)
	dir := t.TempDir()
	if err := syscall.Mount("narwhal-test", dir, "tmpfs", 0, "size=64m"); err != nil {
		t.Fatalf("mount tmpfs (needs permission to mount): %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
	return dir
}

const mib = 1 << 20

// fill writes a file of the given size. It retries on ENOSPC while eviction frees space.
func fill(t *testing.T, path string, bytes int) {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	deadline := time.Now().Add(testTimeout)
	chunk := make([]byte, 256<<10)
	for at := 0; at < bytes; at += len(chunk) {
		for {
			_, err := f.WriteAt(chunk, int64(at))
			if err == nil {
				break
			}
			if !errors.Is(err, syscall.ENOSPC) || time.Now().After(deadline) {
				t.Fatal(err)
			}
			backoff.Sleep(t.Context(), 5*time.Millisecond)
		}
	}
}

func backdate(t *testing.T, path string, by time.Duration) {
	t.Helper()
	then := time.Now().Add(-by)
	if err := os.Chtimes(path, then, then); err != nil {
		t.Fatal(err)
	}
}

// logBuffer collects log output. It is safe for concurrent use.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBuffer) count(substr string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), substr)
}

// TestDiskFillsUp fills a real file system. The least recently used data across all sources is evicted, and logs
// last. If that is not enough, the node accepts no jobs until space is free. The files of a running job are never evicted.
func TestDiskFillsUp(t *testing.T) {
	n := newTestNode(t)
	n.dir = smallDisk(t)
	store, err := blob.Open(blob.Config{Dir: filepath.Join(n.dir, "blobs")}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	var blobs []string
	for i := range 3 {
		digest, _, err := store.Put(t.Context(), bytes.NewReader(bytes.Repeat([]byte{byte(i)}, 8*mib)), 8*mib)
		if err != nil {
			t.Fatal(err)
		}
		backdate(t, filepath.Join(n.dir, "blobs", digest), time.Duration(10-i)*time.Hour)
		blobs = append(blobs, digest)
	}
	old, young := filepath.Join(n.dir, "attempts", "8.1-1"), filepath.Join(n.dir, "attempts", "9.1-1")
	for _, dir := range []string{old, young} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		fill(t, filepath.Join(dir, "log"), 4*mib)
	}
	backdate(t, old, 9*24*time.Hour)
	var logs logBuffer
	var full atomic.Bool
	n.adjust = func(c *Config) {
		c.Log = slog.New(slog.NewTextHandler(&logs, nil))
		c.Marks = Watermarks{High: Watermark{Percent: 85}, Low: Watermark{Percent: 75}}
		c.Full = full.Store
		c.DiskEvery, c.Beat = 10*time.Millisecond, 20*time.Millisecond
		c.Shelves = []EvictionSource{{Name: "blobs", Free: func(_ context.Context, bytes int64) (int64, error) { return store.Free(bytes) },
			List: func(context.Context) (list []Evictable, err error) {
				all, err := store.List()
				for _, b := range all {
					list = append(list, Evictable{b.Size, b.UsedAt})
				}
				return list, err
			}}}
	}
	n.start()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	n.exec.awaitRun(t, a)
	work := filepath.Join(n.r.workspace(a), "work")

	// With 24 MiB of blobs and 8 MiB of logs, 25 MiB more brings usage to 89%, so one or two blobs must be evicted,
	// depending on when the node measures it.
	fill(t, work, 25*mib)
	hasOldLog := func() bool {
		_, err := os.Stat(old)
		return !errors.Is(err, os.ErrNotExist)
	}
	n.leader.await(t, "the oldest blob to be evicted", func() bool { return !store.Has(blobs[0]) })
	if !hasOldLog() || !store.Has(blobs[2]) {
		t.Error("evicted more than necessary")
	}
	if n.r.disk.Full() {
		t.Error("disk is reported full after a successful eviction")
	}

	// Another 29 MiB is more than eviction can free.
	fill(t, filepath.Join(n.r.workspace(a), "more"), 29*mib)
	n.leader.await(t, "a heartbeat that reports a full disk", func() bool {
		return n.leader.load.DiskFull && !store.Has(blobs[2]) && !hasOldLog()
	})
	n.leader.check(func() { n.leader.disconnect() })
	n.leader.await(t, "a hello that reports a full disk", func() bool {
		return len(n.leader.hellos) > 1 && n.leader.hellos[len(n.leader.hellos)-1].DiskFull
	})
	n.leader.await(t, "Config.Full to be called", full.Load)
	n.exec.check(func() {
		if !n.exec.prewarmDisabled {
			t.Error("pre-warming was not disabled")
		}
	})
	for _, path := range []string{work, young} {
		if _, err := os.Stat(path); err != nil {
			t.Errorf("a file that is in use or recent was evicted: %v", err)
		}
	}
	// Each transition is logged once. On a slow host the disk may briefly recover while the file grows.
	const fullMsg, recoveredMsg = "disk is full; not accepting jobs until the low watermark is reached (75% in use)", "disk has free space again"
	if full, recovered := logs.count(fullMsg), logs.count(recoveredMsg); full != recovered+1 {
		t.Errorf("logged %d full and %d recovered messages, want one more full than recovered", full, recovered)
	}

	// Between the watermarks, the disk stays full until the job ends.
	if err := os.Truncate(work, 20*mib); err != nil {
		t.Fatal(err)
	}
	var seen uint64
	n.leader.check(func() { seen = n.leader.beats })
	n.leader.await(t, "more heartbeats", func() bool { return n.leader.beats > seen+5 })
	n.leader.check(func() {
		if !n.leader.load.DiskFull {
			t.Error("node accepts jobs again between the watermarks")
		}
	})
	n.exec.exit(a, passed())
	n.leader.await(t, "a heartbeat that reports free space", func() bool { return !n.leader.load.DiskFull })
	if full, recovered := logs.count(fullMsg), logs.count(recoveredMsg); full != recovered {
		t.Errorf("logged %d full and %d recovered messages, want equal counts", full, recovered)
	}
	n.exec.await(t, "pre-warming to be enabled again", func() bool { return !n.exec.prewarmDisabled })
	n.awaitAllClosed()
	n.shutdown()
}

// imageExecutor is a fakeExecutor that stores images on a separate disk.
type imageExecutor struct {
	*fakeExecutor
	root      string
	otherDirs []string
	names     []string
	listErr   error
}

func (e *imageExecutor) StorageDirs(context.Context) ([]string, error) {
	return append([]string{e.root}, e.otherDirs...), nil
}

func (e *imageExecutor) Images(context.Context) ([]string, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.names), e.listErr
}

// Tidy removes images from the end of the list. Each image is an 8 MiB file.
func (e *imageExecutor) Tidy(_ context.Context, want int64) (freed int64, err error) {
	e.update(func() {
		for last := len(e.names) - 1; freed < want && last >= 0; last-- {
			err = errors.Join(err, os.Remove(filepath.Join(e.root, e.names[last])))
			freed += 8 * mib
			e.names = e.names[:last]
		}
	})
	return freed, err
}

func TestImagesAreReportedAndEvicted(t *testing.T) {
	n := newTestNode(t)
	exec := &imageExecutor{fakeExecutor: n.exec, root: smallDisk(t), names: []string{"alpine:3", "debian:latest"}}
	for _, name := range append(exec.names, "busybox:1", "go:1") {
		fill(t, filepath.Join(exec.root, name), 8*mib)
	}
	n.adjust = func(c *Config) {
		c.Executor, c.Beat, c.DiskEvery = exec, 20*time.Millisecond, 10*time.Millisecond
		c.Marks = Watermarks{High: Watermark{Percent: 85}, Low: Watermark{Free: 20 * mib}}
	}
	n.start()
	n.leader.await(t, "the images to be reported", func() bool {
		return slices.Equal(n.leader.images, []string{"alpine:3", "debian:latest"})
	})
	exec.update(func() { exec.names = append(exec.names, "busybox:1", "go:1") })
	n.leader.await(t, "the new images to be reported", func() bool {
		return slices.Equal(n.leader.images, []string{"alpine:3", "debian:latest", "busybox:1", "go:1"})
	})
	exec.update(func() { exec.listErr = errors.New("engine unavailable") })
	n.leader.check(func() { n.leader.disconnect() })
	n.leader.await(t, "a hello with the cached image list", func() bool {
		return len(n.leader.hellos) > 1 && len(n.leader.hellos[len(n.leader.hellos)-1].Images) == 4
	})
	exec.update(func() { exec.listErr = nil })

	// 32 MiB of images and 25 MiB of other files fill 89% of the disk, so two images are evicted.
	fill(t, filepath.Join(exec.root, "foreign"), 25*mib)
	n.leader.await(t, "two images to be evicted",
		func() bool { return slices.Equal(n.leader.images, []string{"alpine:3", "debian:latest"}) })
	n.shutdown()
}

func TestPullCacheIsTrimmedAndEvicted(t *testing.T) {
	n := newTestNode(t)
	n.dir = smallDisk(t)
	dir, err := pullcache.In(n.dir).Create()
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range []string{"new", "old"} {
		fill(t, filepath.Join(dir, name), 5*mib)
		backdate(t, filepath.Join(dir, name), time.Duration(i+1)*time.Hour)
	}
	n.adjust = func(c *Config) {
		c.DiskEvery, c.Beat = 10*time.Millisecond, 20*time.Millisecond
		c.Marks = Watermarks{High: Watermark{Percent: 85}, Low: Watermark{Percent: 75}}
	}
	n.start()

	left := func(names ...string) func() bool {
		return func() bool {
			found, _ := fs.Glob(os.DirFS(dir), "*")
			return slices.Equal(found, names)
		}
	}
	n.leader.await(t, "the cache to shrink to a tenth of the disk", left("new"))
	fill(t, filepath.Join(n.dir, "foreign"), 52*mib)
	n.leader.await(t, "the other blob to be evicted", left())
	n.shutdown()
}

// With the containerd image store, volumes are on another disk than images.
func TestEngineDiskWithoutInodesIsFull(t *testing.T) {
	needs.Root(t)
	n, volumes := newTestNode(t), smallDisk(t)
	if err := syscall.Mount("", volumes, "", syscall.MS_REMOUNT, "nr_inodes=2"); err != nil {
		t.Fatal(err)
	}
	exec := &imageExecutor{fakeExecutor: n.exec, root: smallDisk(t), otherDirs: []string{volumes}, names: []string{"alpine:3"}}
	fill(t, filepath.Join(exec.root, "alpine:3"), mib)
	fill(t, filepath.Join(volumes, "empty"), 0)
	n.adjust = func(c *Config) {
		c.Executor, c.Beat, c.DiskEvery = exec, 20*time.Millisecond, 10*time.Millisecond
		c.Marks = Watermarks{High: Watermark{Free: mib}, Low: Watermark{Free: mib}}
	}
	n.start()
	n.leader.await(t, "a full disk", func() bool { return n.leader.load.DiskFull })
	if err := os.Remove(filepath.Join(volumes, "empty")); err != nil {
		t.Fatal(err)
	}
	n.leader.await(t, "free inodes", func() bool { return !n.leader.load.DiskFull })
	if names, _ := exec.Images(t.Context()); len(names) != 1 {
		t.Error("an image was evicted from another disk")
	}
	n.shutdown()
}

// lruImageExecutor is an imageExecutor that implements imageLRU.
type lruImageExecutor struct {
	*imageExecutor
	next time.Time
	none bool
}

func (e lruImageExecutor) NextImage(context.Context) (time.Time, bool, error) {
	return e.next, !e.none, nil
}

func TestImageEvictionSource(t *testing.T) {
	plain, at := &imageExecutor{fakeExecutor: newFakeExecutor()}, time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC)
	list := func(e Executor) []Evictable {
		t.Helper()
		items, err := newImageInventory(e, nil).evictionSource().List(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return items
	}
	if got := list(lruImageExecutor{plain, at, false}); !slices.Equal(got, []Evictable{{Used: at}}) {
		t.Errorf("known last use: listed %v", got)
	}
	if got := list(lruImageExecutor{plain, at, true}); len(got) != 0 {
		t.Errorf("no removable image: listed %v, want none", got)
	}
	if got := list(plain); len(got) != 1 || got[0].Bytes != 0 || time.Since(got[0].Used) < defaultImageAge {
		t.Errorf("unknown last use: listed %v, want one item with the default age", got)
	}
	if newImageInventory(newFakeExecutor(), nil).store != nil {
		t.Error("executor without images has an image store")
	}
}
