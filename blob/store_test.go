package blob_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(t *testing.T, cfg blob.Config) (*blob.Store, string) {
	t.Helper()
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
	}
	s, err := blob.Open(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return s, cfg.Dir
}

func digestOf(data string) string {
	sum := sha256.Sum256([]byte(data))
	return hex.EncodeToString(sum[:])
}

func put(t *testing.T, s *blob.Store, data string) string {
	t.Helper()
	digest, size, err := s.Put(context.Background(), strings.NewReader(data), 1<<20)
	if err != nil || size != int64(len(data)) || digest != digestOf(data) {
		t.Fatalf("Put = %s, %d, %v", digest, size, err)
	}
	return digest
}

// TestWaiting checks that a waiting blob is never evicted, even after a restart.
func TestWaiting(t *testing.T) {
	cfg := blob.Config{Budget: 1, Floor: time.Nanosecond}
	s, dir := open(t, cfg)
	waiting := put(t, s, "waits")
	if err := s.Wait(waiting); err != nil {
		t.Fatal(err)
	}
	evictable := put(t, s, "goes")
	cfg.Dir = dir
	for range 2 {
		if _, err := s.Free(1 << 20); err != nil {
			t.Fatal(err)
		}
		if list := s.Waiting(); !s.Has(waiting) || s.Has(evictable) || len(list) != 1 || list[waiting].IsZero() {
			t.Fatalf("Waiting = %v; waiting blob stored: %v, other blob stored: %v", list, s.Has(waiting), s.Has(evictable))
		}
		s, _ = open(t, cfg)
	}
	if err := s.Settle(waiting); err != nil {
		t.Fatal(err)
	}
	if s, _ = open(t, cfg); len(s.Waiting()) != 0 {
		t.Errorf("Waiting after Settle = %v, want none", s.Waiting())
	}
	if _, err := s.Free(1 << 20); err != nil || s.Has(waiting) {
		t.Errorf("blob was not evicted after Settle: %v", err)
	}
	if len(names(t, dir)) != 0 {
		t.Errorf("remaining files: %v", names(t, dir))
	}
}

func names(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func setAge(t *testing.T, dir, digest string, age time.Duration) {
	t.Helper()
	modTime := time.Now().Add(-age)
	if err := os.Chtimes(filepath.Join(dir, digest), modTime, modTime); err != nil {
		t.Fatal(err)
	}
}

func TestPutAndOpen(t *testing.T) {
	s, dir := open(t, blob.Config{})
	digest := put(t, s, "hello")
	put(t, s, "hello")
	f, size, err := s.Open(digest)
	if err != nil || size != 5 {
		t.Fatal(size, err)
	}
	data, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil || string(data) != "hello" {
		t.Errorf("read %q, %v", data, err)
	}
	if info, err := os.Stat(filepath.Join(dir, digest)); err != nil || info.Mode() != 0o444 {
		t.Errorf("file mode = %v, %v; want 0444", info.Mode(), err)
	}
	for _, bad := range []string{"", "..", "../" + digest, strings.ToUpper(digest), digest + "x", digestOf("other")} {
		_, _, err := s.Open(bad)
		_, err2 := s.Path(context.Background(), fsm.Blob{Digest: bad, Size: 5})
		err3 := s.Verify(context.Background(), bad, -1)
		if !errors.Is(err, blob.ErrNotFound) || !errors.Is(err2, blob.ErrNotFound) ||
			!errors.Is(err3, blob.ErrNotFound) || s.Has(bad) || s.Remove(bad) != nil {
			t.Errorf("%q: %v, %v, %v, %v", bad, err, err2, err3, s.Has(bad))
		}
	}
	list, err := s.List()
	if err != nil || len(list) != 1 || list[0].Digest != digest || list[0].Size != 5 || time.Since(list[0].UsedAt) > time.Hour {
		t.Errorf("list: %+v, %v", list, err)
	}
	if err := s.Remove(digest); err != nil || s.Has(digest) {
		t.Errorf("remove: %v", err)
	}
}

func TestVerify(t *testing.T) {
	s, dir := open(t, blob.Config{})
	for name, corrupt := range map[string]func(path string) error{
		"flipped":    func(path string) error { return rewrite(path, "abcdefgX") },
		"cut":        func(path string) error { return rewrite(path, "abc") },
		"longer":     func(path string) error { return rewrite(path, "abcdefghi") },
		"empty":      func(path string) error { return rewrite(path, "") },
		"bad sector": unreadable,
	} {
		digest := put(t, s, "abcdefgh")
		if err := s.Verify(context.Background(), digest, 8); err != nil {
			t.Fatal(err)
		}
		if err := corrupt(filepath.Join(dir, digest)); err != nil {
			t.Fatal(err)
		}
		err := s.Verify(context.Background(), digest, -1)
		if !errors.Is(err, blob.ErrCorrupt) || !strings.Contains(err.Error(), "was deleted") || s.Has(digest) {
			t.Errorf("%s: want ErrCorrupt and the blob deleted, got %v", name, err)
		}
	}
	digest := put(t, s, "abcdefgh")
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := s.Verify(ctx, digest, 8); !errors.Is(err, context.Canceled) || !s.Has(digest) {
		t.Errorf("canceled Verify = %v, want context.Canceled and the blob kept", err)
	}
}

func rewrite(path, data string) error {
	if err := os.Remove(path); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(data), 0o444)
}

// unreadable replaces a file with one that can be opened but fails on the first read.
func unreadable(path string) error {
	return errors.Join(os.Remove(path), os.Symlink("/proc/self/mem", path))
}

func TestCorruptBlobIsRefetched(t *testing.T) {
	fetched := 0
	s, dir := open(t, blob.Config{Fetch: func(_ context.Context, node fsm.NodeID, digest string) (io.ReadCloser, error) {
		fetched++
		return io.NopCloser(strings.NewReader("abcdefgh")), nil
	}})
	b := fsm.Blob{Digest: put(t, s, "abcdefgh"), Size: 8, Holders: []fsm.NodeID{"a"}}
	for _, corrupt := range []func(path string) error{
		func(path string) error { return rewrite(path, "abc") },
		func(path string) error { return rewrite(path, "abcdefgX") },
		unreadable,
	} {
		if err := corrupt(filepath.Join(dir, b.Digest)); err != nil {
			t.Fatal(err)
		}
		path, err := s.Path(context.Background(), b)
		if err != nil {
			t.Fatal(err)
		}
		if data, err := os.ReadFile(path); err != nil || string(data) != "abcdefgh" {
			t.Errorf("got %q, %v", data, err)
		}
	}
	if fetched != 3 {
		t.Errorf("fetched %d times", fetched)
	}
	if err := rewrite(filepath.Join(dir, b.Digest), "abc"); err != nil {
		t.Fatal(err)
	}
	b.Holders = nil
	if _, err := s.Path(context.Background(), b); !errors.Is(err, blob.ErrNotFound) || len(names(t, dir)) > 0 {
		t.Errorf("without a holder: want ErrNotFound, got %v", err)
	}
}

// Callers take ErrNotFound to mean that the blob is lost.
func TestBlobWithAnUnreachableHolderIsNotMissing(t *testing.T) {
	down := errors.New("it is down")
	s, _ := open(t, blob.Config{Fetch: func(_ context.Context, node fsm.NodeID, _ string) (io.ReadCloser, error) {
		if node == "empty" {
			return nil, blob.ErrNotFound
		}
		return nil, down
	}})
	for _, holders := range [][]fsm.NodeID{{"empty", "down"}, {"down", "empty"}} {
		_, err := s.Path(t.Context(), fsm.Blob{Digest: digestOf("a"), Holders: holders})
		if !errors.Is(err, blob.ErrUnreachable) || !errors.Is(err, down) || errors.Is(err, blob.ErrNotFound) {
			t.Errorf("holders %v: want an error that matches ErrUnreachable and not ErrNotFound, got %v", holders, err)
		}
	}
}

func TestFetch(t *testing.T) {
	var mu sync.Mutex
	var asked []fsm.NodeID
	s, dir := open(t, blob.Config{Limit: 8, Fetch: func(_ context.Context, node fsm.NodeID, digest string) (io.ReadCloser, error) {
		mu.Lock()
		defer mu.Unlock()
		asked = append(asked, node)
		data := map[fsm.NodeID]string{"cut": "abcd", "lies": "abcdefgX", "floods": "abcdefghi", "holds": "abcdefgh"}[node]
		if node == "empty" {
			return nil, blob.ErrNotFound
		}
		if data == "" {
			return nil, errors.New("it is down")
		}
		return io.NopCloser(bytes.NewReader([]byte(data))), nil
	}})
	b := fsm.Blob{Digest: digestOf("abcdefgh"), Size: 8, Holders: []fsm.NodeID{"down", "cut", "lies", "floods"}}
	_, err := s.Path(context.Background(), b)
	for _, want := range []string{"node down: it is down", "node cut: contents do not match", "(4 bytes)",
		"node lies: contents", "node floods: too large"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v does not contain %q", err, want)
		}
	}
	if got := names(t, dir); len(got) > 0 {
		t.Errorf("remaining files: %v", got)
	}
	for name, holders := range map[string][]fsm.NodeID{"may come back": {"lies", "down"}, "gone": {"lies", "empty"}} {
		_, err := s.Path(context.Background(), fsm.Blob{Digest: b.Digest, Holders: holders})
		if errors.Is(err, blob.ErrGone) != (name == "gone") {
			t.Errorf("%s: %v", name, err)
		}
	}
	b.Holders = append(b.Holders, "holds", "never asked")
	if _, err := s.Path(context.Background(), b); err != nil || slices.Contains(asked, "never asked") {
		t.Errorf("Path = %v after requests to %v", err, asked)
	}
	if _, err := s.Path(context.Background(), fsm.Blob{Digest: b.Digest}); err != nil {
		t.Error(err)
	}
}

func TestTransferIsShared(t *testing.T) {
	var transfers atomic.Int64
	release := make(chan struct{})
	s, _ := open(t, blob.Config{Fetch: func(context.Context, fsm.NodeID, string) (io.ReadCloser, error) {
		transfers.Add(1)
		<-release
		return io.NopCloser(strings.NewReader("data")), nil
	}})
	var wg sync.WaitGroup
	started := make(chan struct{}, 8)
	for range cap(started) {
		wg.Go(func() {
			started <- struct{}{}
			if _, err := s.Path(context.Background(),
				fsm.Blob{Digest: digestOf("data"), Size: 4, Holders: []fsm.NodeID{"n"}}); err != nil {
				t.Error(err)
			}
		})
	}
	for range cap(started) {
		<-started
	}
	close(release) // later callers find the blob stored
	wg.Wait()
	if n := transfers.Load(); n != 1 {
		t.Errorf("%d transfers, want 1", n)
	}
}

func TestEvictionSkipsPinnedAndRecent(t *testing.T) {
	s, dir := open(t, blob.Config{Budget: 20})
	var d []string
	for i := range 4 {
		d = append(d, put(t, s, fmt.Sprintf("%010d", i)))
	}
	if len(names(t, dir)) != 4 {
		t.Errorf("recently used blobs were evicted; remaining: %v", names(t, dir))
	}
	unpin, unpinSecond := s.Pin(d[0]), s.Pin(d[0])
	setAge(t, dir, d[0], 9*time.Hour)
	setAge(t, dir, d[1], 8*time.Hour)
	setAge(t, dir, d[2], 7*time.Hour)
	put(t, s, "the fifth!") // 50 bytes
	if s.Has(d[1]) || s.Has(d[2]) || !s.Has(d[0]) || !s.Has(d[3]) {
		t.Errorf("remaining blobs %v of %v", names(t, dir), d)
	}
	unpin()
	unpin() // a second call must not release the other pin
	put(t, s, "the sixth!")
	if !s.Has(d[0]) {
		t.Error("a pinned blob was evicted")
	}
	unpinSecond()
	put(t, s, "the 7th...")
	if s.Has(d[0]) {
		t.Error("an unpinned blob was not evicted")
	}
}

func TestFree(t *testing.T) {
	s, dir := open(t, blob.Config{})
	var d []string
	for i := range 4 {
		d = append(d, put(t, s, fmt.Sprintf("%010d", i)))
		setAge(t, dir, d[i], time.Duration(9-i)*time.Hour)
	}
	if f, _, err := s.Open(d[0]); err != nil { // Open counts as a use
		t.Fatal(err)
	} else {
		f.Close()
	}
	if !s.Has(d[1]) { // Has does not count as a use
		t.Error("blob is missing")
	}
	if freed, err := s.Free(11); err != nil || freed != 20 || s.Has(d[1]) || s.Has(d[2]) || !s.Has(d[3]) {
		t.Errorf("freed %d, %v; remaining: %v", freed, err, names(t, dir))
	}
	if freed, err := s.Free(1 << 40); err != nil || freed != 10 || !s.Has(d[0]) {
		t.Errorf("freed %d, %v; want 10 and the just-used blob kept", freed, err)
	}
}

// TestFreeSkipsRecentlyUsed checks that Free keeps the blobs used within Config.Spared.
func TestFreeSkipsRecentlyUsed(t *testing.T) {
	s, dir := open(t, blob.Config{Spared: 24 * time.Hour})
	old, recent := put(t, s, "old"), put(t, s, "young")
	setAge(t, dir, old, 25*time.Hour)
	setAge(t, dir, recent, 23*time.Hour)
	if _, err := s.Free(1 << 40); err != nil || s.Has(old) || !s.Has(recent) {
		t.Errorf("%v; remaining: %v", err, names(t, dir))
	}
}

func TestFreeEvictsUnspared(t *testing.T) {
	s, dir := open(t, blob.Config{Spared: 24 * time.Hour, Unspared: func(recent []blob.Info) []blob.Info { return recent[1:] }})
	old, spared, unspared := put(t, s, "old"), put(t, s, "spared"), put(t, s, "unspared")
	setAge(t, dir, old, 25*time.Hour)
	setAge(t, dir, spared, 23*time.Hour)
	setAge(t, dir, unspared, 22*time.Hour)
	if _, err := s.Free(1 << 40); err != nil || s.Has(old) || !s.Has(spared) || s.Has(unspared) {
		t.Errorf("%v; remaining: %v", err, names(t, dir))
	}
}

// TestBudgetIsEnforcedPromptly checks that blobs become evictable within minutes of their last use. Otherwise a busy
// node would fill its disk.
func TestBudgetIsEnforcedPromptly(t *testing.T) {
	dir := t.TempDir()
	s, err := blob.Open(blob.Config{Dir: dir, Budget: 20 << 10}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	var digests []string
	for i := range 4 {
		digest, _, err := s.Put(t.Context(), bytes.NewReader(bytes.Repeat([]byte{byte(i)}, 9<<10)), 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		digests = append(digests, digest)
		if i < 3 { // the second to last blob was just used
			at := time.Now().Add(time.Duration(i-4) * time.Minute)
			if i == 2 {
				at = time.Now()
			}
			if err := os.Chtimes(filepath.Join(dir, digest), at, at); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, want := range []bool{false, false, true, true} {
		if s.Has(digests[i]) != want {
			t.Errorf("blob %d stored = %v, want the opposite", i, !want)
		}
	}
}

// TestNearestHolder checks that holders are tried in the order given by Config.Near.
func TestNearestHolder(t *testing.T) {
	var asked []fsm.NodeID
	s, _ := open(t, blob.Config{
		Fetch: func(_ context.Context, node fsm.NodeID, _ string) (io.ReadCloser, error) {
			asked = append(asked, node)
			return nil, blob.ErrNotFound
		},
		Near: func(holders []fsm.NodeID) []fsm.NodeID { return []fsm.NodeID{holders[2], holders[0], holders[1]} },
	})
	b := fsm.Blob{Digest: strings.Repeat("ab", 32), Holders: []fsm.NodeID{"a", "b", "c"}}
	if _, err := s.Path(t.Context(), b); !errors.Is(err, blob.ErrGone) {
		t.Errorf("got %v", err)
	}
	if want := []fsm.NodeID{"c", "a", "b"}; !slices.Equal(asked, want) {
		t.Errorf("asked %v, want %v", asked, want)
	}
}

// TestExpire checks eviction by age, regardless of the budget.
func TestExpire(t *testing.T) {
	s, dir := open(t, blob.Config{})
	old, recent := put(t, s, "old"), put(t, s, "young")
	setAge(t, dir, old, 31*24*time.Hour)
	setAge(t, dir, recent, 29*24*time.Hour)
	if err := s.Expire(time.Now().Add(-30 * 24 * time.Hour)); err != nil || s.Has(old) || !s.Has(recent) {
		t.Errorf("%v; remaining: %v", err, names(t, dir))
	}
}

// TestNeededBlobsAreEvictedLast checks that a blob that a build still needs outlasts newer blobs, but is evicted if
// nothing else is left.
func TestNeededBlobsAreEvictedLast(t *testing.T) {
	needed := make(map[string]bool)
	s, dir := open(t, blob.Config{Needed: func() map[string]bool { return needed }})
	var d []string
	for i := range 3 {
		d = append(d, put(t, s, fmt.Sprintf("%010d", i)))
		setAge(t, dir, d[i], time.Duration(9-i)*time.Hour)
	}
	needed[d[0]] = true
	if freed, err := s.Free(15); err != nil || freed != 20 || !s.Has(d[0]) {
		t.Errorf("freed %d, %v; remaining: %v", freed, err, names(t, dir))
	}
	if freed, err := s.Free(1); err != nil || freed != 10 || s.Has(d[0]) {
		t.Errorf("freed %d, %v; remaining: %v", freed, err, names(t, dir))
	}
}

func TestLowerRanksAreEvictedFirst(t *testing.T) {
	s, dir := open(t, blob.Config{Rank: func(stored []fsm.Blob, _ int64) map[string]int {
		return map[string]int{stored[0].Digest: 2, stored[1].Digest: 1}
	}})
	var d []string
	for i := range 3 {
		d = append(d, put(t, s, fmt.Sprintf("%010d", i)))
		setAge(t, dir, d[i], time.Duration(9-i)*time.Hour)
	}
	if freed, err := s.Free(15); err != nil || freed != 20 || !s.Has(d[0]) {
		t.Errorf("freed %d, %v; remaining: %v", freed, err, names(t, dir))
	}
}

func TestOpenDeletesOnlyItsOwnPartialFiles(t *testing.T) {
	root := t.TempDir()
	own, other := filepath.Join(root, "node[1]", "new-1"), filepath.Join(root, "node1", "new-1")
	for _, path := range []string{own, other} {
		if err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	open(t, blob.Config{Dir: filepath.Dir(own)})
	if _, err := os.Stat(own); err == nil {
		t.Error("the store's partial file still exists")
	}
	if _, err := os.Stat(other); err != nil {
		t.Errorf("the partial file of another directory: %v", err)
	}
}

// An operator may delete the directory to free space.
func TestPutAfterTheDirectoryIsDeleted(t *testing.T) {
	s, dir := open(t, blob.Config{})
	put(t, s, "data")
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}

	if !s.Has(put(t, s, "data")) {
		t.Error("the blob was not stored")
	}
}
