package pullcache

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

func files(t testing.TB, dir string) (names []string) {
	entries, err := os.ReadDir(dir)
	must(t, err)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

func blobURL(content string) string {
	return fmt.Sprintf("https://registry.test/v2/api/blobs/sha256:%x", sha256.Sum256([]byte(content)))
}

func TestDownloadIsStreamedAndHiddenUntilVerified(t *testing.T) {
	half := strings.Repeat("x", layerSize)
	for ending, wantFiles := range map[string]int{half: 1, strings.Repeat("y", layerSize): 0, "truncated": 0} {
		n, cache, proceed := newNetwork(t), In(t.TempDir()), make(chan struct{})
		dir, err := cache.Create()
		must(t, err)
		n.serve("https://registry.test:443", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", strconv.Itoa(2*layerSize))
			_, _ = io.WriteString(w, half)
			<-proceed
			_, _ = io.WriteString(w, ending)
		}))

		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, blobURL(half+half), nil)
		must(t, err)
		resp, err := n.startJob(Config{Dir: dir}).transport.RoundTrip(req)
		must(t, err)
		_, err = io.CopyN(io.Discard, resp.Body, layerSize/2)
		must(t, err)
		if blobs, _ := cache.List(); len(blobs) > 0 || len(files(t, dir)) != 1 {
			t.Errorf("during the download, the cache has %q", files(t, dir))
		}

		close(proceed)
		if _, err = io.Copy(io.Discard, resp.Body); (err != nil) != (ending == "truncated") {
			t.Errorf("%.9s: got the error %v", ending, err)
		}
		must(t, resp.Body.Close())
		if blobs, _ := cache.List(); len(blobs) != wantFiles || len(files(t, dir)) != wantFiles {
			t.Errorf("%.9s: the cache has %q", ending, files(t, dir))
		}
	}
}

func TestRangesAndEmptyBlob(t *testing.T) {
	for _, content := range []string{"0123456789", ""} {
		n := newNetwork(t)
		n.serve("https://registry.test:443", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if content == "" && r.Header.Get("Range") != "" {
				w.WriteHeader(http.StatusRequestedRangeNotSatisfiable)
				return
			}
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader(content))
		}))
		j := n.startJob(Config{Dir: t.TempDir()})

		for _, start := range []int{4, 0, 4, 0} {
			start = min(start, len(content))
			if got := j.send("GET "+blobURL(content), "Range", fmt.Sprintf("bytes=%d-", start)); got.body != content[start:] || got.code > 299 {
				t.Errorf("%q from %d: got %s, %q", content, start, got.status, got.body)
			}
		}
	}
}

func TestConcurrentJobsDuringEviction(t *testing.T) {
	n, f, cache := newNetwork(t), newRegistry(), In(t.TempDir())
	dir, err := cache.Create()
	must(t, err)
	f.add(t, "public/api:1")
	n.serve("https://registry.test:443", f)

	var jobs sync.WaitGroup
	for range 6 {
		j := n.startJob(Config{Dir: dir})
		jobs.Go(func() {
			for range 3 {
				if err := j.pull("registry.test/public/api:1", anonymous); err != nil {
					t.Error(err)
				}
				if _, err := cache.Free(1); err != nil {
					t.Error(err)
				}
			}
		})
	}
	jobs.Wait()
}

func TestDiskErrorsFailNoPull(t *testing.T) {
	n, f := newNetwork(t), newRegistry()
	f.add(t, "public/api:1")
	n.serve("https://registry.test:443", f)
	must(t, n.startJob(Config{Dir: filepath.Join(t.TempDir(), "missing")}).pull("registry.test/public/api:1", anonymous))

	s := store{t.TempDir()}
	file, err := os.CreateTemp(s.dir, downloadPrefix)
	must(t, err)
	must(t, file.Close()) // each write fails
	body := &download{ReadCloser: io.NopCloser(strings.NewReader("blob")), length: 4, limit: 4, file: file, sum: sha256.New()}
	if got, err := io.ReadAll(body); string(got) != "blob" || err != nil || len(files(t, s.dir)) > 0 {
		t.Errorf("got %q, %v, and the files %q", got, err, files(t, s.dir))
	}
}

func TestTrimRemovesLeastRecentlyUsed(t *testing.T) {
	n, cache := newNetwork(t), In(t.TempDir())
	must(t, cache.Trim()) // before it exists
	dir, err := cache.Create()
	must(t, err)
	n.serve("https://registry.test:443", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Header.Get("Accept"))
	}))
	j := n.startJob(Config{Dir: dir})
	for _, content := range []string{"a", "bb", "ccc", "a"} {
		blobs, err := cache.List()
		must(t, err)
		for _, blob := range blobs { // the kernel's clock is coarse
			must(t, os.Chtimes(blob.path, time.Time{}, blob.Used.Add(-time.Hour)))
		}
		j.send("GET "+blobURL(content), "Accept", content)
	}
	must(t, os.WriteFile(filepath.Join(dir, downloadPrefix+"crashed"), []byte("partial"), 0o644))

	must(t, cache.trimTo(5))
	blobs, err := cache.List()
	must(t, err)
	var sizes []int64
	for _, blob := range blobs {
		sizes = append(sizes, blob.Size)
	}
	if !slices.Equal(sizes, []int64{3, 1}) || len(files(t, dir)) != 2 {
		t.Errorf("blobs of %v bytes are left, in the files %q", sizes, files(t, dir))
	}
}

func TestOnlyTheNodeReachesTheDirectory(t *testing.T) {
	dir, err := In(t.TempDir()).Create()
	must(t, err)
	for path, want := range map[string]os.FileMode{dir: 0o777, filepath.Dir(dir): 0o700} {
		info, err := os.Stat(path)
		must(t, err)
		if info.Mode() != os.ModeDir|want {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
	}
}
