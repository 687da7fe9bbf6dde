package packstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/joblog/mask"
)

const (
	testPackSize = 16 << 10
	testLimit    = maxPacks * testPackSize
)

// cluster holds the packs and indexes of one scope as files.
type cluster struct {
	t   *testing.T
	dir string

	mu      sync.Mutex
	indexes []stored // newest first
	packs   []string
	fetches int
	hangs   bool // no pack arrives
	log     []string
}

type stored struct{ id, job string }

func newCluster(t *testing.T) *cluster { return &cluster{t: t, dir: t.TempDir()} }

// node is the Node of one job.
type node struct {
	*cluster
	job string
}

func (n node) TempFile() (*os.File, error) { return os.CreateTemp(n.dir, "tmp-") }

func (n node) Lookup(ctx context.Context, r channel.Request) (response channel.Response, err error) {
	if r.Op == channel.FetchPack && n.hangs {
		<-ctx.Done()
		return response, ctx.Err()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if r.Op == channel.FetchPack {
		n.fetches++
		return channel.Response{Found: slices.Contains(n.packs, r.Key), File: r.Key}, nil
	}
	for _, x := range n.indexes {
		own := x.job == n.job
		response.Indexes = append(response.Indexes, channel.Index{ID: x.id, File: x.id, SameJob: own, Own: own})
	}
	return response, nil
}

func (n node) Post(r channel.Request, path string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch r.Op {
	case channel.SavePack:
		n.packs = append(n.packs, r.Key)
	case channel.SaveIndex:
		n.indexes = slices.Insert(n.indexes, 0, stored{r.Key, n.job})
	default:
		n.packs = slices.DeleteFunc(n.packs, func(id string) bool { return id == r.Key })
		n.indexes = slices.DeleteFunc(n.indexes, func(x stored) bool { return x.id == r.Key })
		return nil
	}
	return os.Rename(path, filepath.Join(n.dir, r.Key))
}

// job is a store with assertions.
type job struct {
	*Store
	t *testing.T
}

func (c *cluster) open(name string, secrets ...string) job {
	return job{Open(c.t.Context(), c.config(name, secrets...)), c.t}
}

func (c *cluster) config(name string, secrets ...string) Config {
	printf := func(format string, args ...any) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.log = append(c.log, fmt.Sprintf(format, args...))
	}
	return Config{Node: node{c, name}, In: c.dir, Limit: testLimit, Secrets: mask.New(secrets), Printf: printf}
}

func (c *cluster) wantLogged(text string) {
	c.t.Helper()
	if n := strings.Count(strings.Join(c.log, "\n"), text); n != 1 {
		c.t.Errorf("the log has %q %d times, want once: %q", text, n, c.log)
	}
}

func (j job) put(key, value string) {
	j.t.Helper()
	if err := j.Put("go", key, strings.NewReader(value)); err != nil {
		j.t.Errorf("put %s: %v", key, err)
	}
}

const miss = "(miss)"

func (j job) get(key string) string {
	j.t.Helper()
	body, size, found := j.Get(j.t.Context(), "go", key)
	if !found {
		return miss
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	if err != nil || int64(len(data)) != size {
		j.t.Errorf("get %s: %d of %d bytes, error %v", key, len(data), size, err)
	}
	return string(data)
}

func (j job) want(key, value string) {
	j.t.Helper()
	if got := j.get(key); got != value {
		j.t.Errorf("%s is %.20q, want %.20q", key, got, value)
	}
}

// noise returns text that does not compress.
func noise(seed, size int) string {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(data)
	return string(data)
}

func TestEntriesReachLaterJobs(t *testing.T) {
	c := newCluster(t)
	values := map[string]string{"empty": "", "a": "same", "b": "same", "large": noise(1, 3*testPackSize), "later": "x"}
	first := c.open("build")
	first.want("a", miss)
	for key, value := range values {
		first.put(key, "replaced")
		first.put(key, value)
		first.want(key, value)
	}
	first.Close()
	for _, name := range []string{"build", "test"} {
		j := c.open(name)
		for key, value := range values {
			j.want(key, value)
		}
		j.put("a", "same")
		if _, found := j.Has(t.Context(), "ccache", "a"); found {
			t.Error("another tool has the entry")
		}
		j.want("other", miss)
		want := []buildcache.ToolUsage{{Tool: "go", Hits: 5, Misses: 1, BytesRead: 9 + 3*testPackSize}}
		if got := j.Close(); !slices.Equal(got, want) {
			t.Errorf("the usage is %+v, want %+v", got, want)
		}
	}
	if len(c.indexes) != 1 || len(c.log) > 0 {
		t.Errorf("after two jobs that added nothing: indexes %v, log %q", c.indexes, c.log)
	}
}

func TestDamageIsAMissAndIsRepaired(t *testing.T) {
	damage := map[string]func(c *cluster) error{
		"does not match its digest": func(c *cluster) error {
			path := filepath.Join(c.dir, c.packs[0])
			data, err := os.ReadFile(path)
			data[len(data)-1]++
			return errors.Join(err, os.WriteFile(path, data, 0o600))
		},
		"ignoring an entry":   func(c *cluster) error { return os.Truncate(filepath.Join(c.dir, c.packs[0]), 40) },
		"evicted":             func(c *cluster) error { c.packs = nil; return nil },
		"an index is damaged": func(c *cluster) error { return os.Truncate(filepath.Join(c.dir, c.indexes[0].id), 150) },
	}
	for message, apply := range damage {
		c, value := newCluster(t), noise(1, 100)
		j := c.open("build")
		j.put("a", value)
		j.Close()
		if err := apply(c); err != nil {
			t.Fatal(err)
		}
		j = c.open("build")
		j.want("a", miss)
		j.want("a", miss)
		j.put("a", value)
		j.Close()
		j = c.open("build")
		j.want("a", value)
		j.Close()
		c.wantLogged(message)
		if len(c.indexes) != 1 {
			t.Errorf("%s: %d indexes remain", message, len(c.indexes))
		}
	}
}

func TestSlowPacksDelayAJobForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		j := c.open("build")
		for i := range 10 {
			j.put(fmt.Sprint(i), noise(i, testPackSize))
		}
		j.Close()
		c.hangs = true
		start := time.Now()
		j = c.open("build")
		for i := range 20 {
			j.want(fmt.Sprint(i/2), miss)
		}
		j.put("new", "value")
		j.Close()
		if took := time.Since(start); took != maxTimeouts*patience {
			t.Errorf("the job waited for %s", took)
		}
		c.wantLogged("too long")
		c.hangs = false
		j = c.open("build")
		j.want("9", noise(9, testPackSize))
		j.want("new", "value")
		j.Close()
	})
}

// Bazel fails if it cannot get an output that the cache has reported as present.
func TestSlowReadersCauseNoMiss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newCluster(t).open("build")
		defer j.Close()
		j.put("a", "value")
		for range poolSize {
			body, _, _ := j.Get(t.Context(), "go", "a")
			defer body.Close()
		}
		j.want("a", "value")
	})
}

func TestRejectedEntries(t *testing.T) {
	c := newCluster(t)
	j := c.open("build", "hunter2-secret")
	for key, body := range map[string]io.Reader{
		"secret":    iotest.OneByteReader(strings.NewReader("output with hunter2-secret")),
		"truncated": io.MultiReader(strings.NewReader("start"), iotest.ErrReader(io.ErrUnexpectedEOF)),
	} {
		if j.Put("go", key, body) == nil {
			t.Errorf("%s was accepted", key)
		}
		j.want(key, miss)
	}
	j.put("first", noise(1, testLimit/2))
	if j.Put("ccache", "second", strings.NewReader(noise(2, testLimit/2))) == nil {
		t.Error("the job exceeded the limit")
	}
	j.put("small", "hunter2")
	j.Close()
	c.wantLogged("contain a secret")
	c.wantLogged("limit of 1")
	j = c.open("build")
	j.want("small", "hunter2")
	j.want("secret", miss)
	j.Close()
}

func TestConcurrentJobsOfOneNameLoseNothing(t *testing.T) {
	c := newCluster(t)
	jobs := []job{c.open("build"), c.open("build")}
	var puts sync.WaitGroup
	for i := range 40 {
		puts.Go(func() {
			jobs[i%2].want(fmt.Sprint(i), miss)
			jobs[i%2].put(fmt.Sprint(i), noise(i, 3000))
			jobs[i%2].want(fmt.Sprint(i), noise(i, 3000))
		})
	}
	puts.Wait()
	jobs[0].Close()
	jobs[1].Close()
	for range 2 {
		j := c.open("build")
		for i := range 40 {
			j.want(fmt.Sprint(i), noise(i, 3000))
		}
		j.Close()
	}
	if len(c.indexes) != 1 {
		t.Errorf("%d indexes remain", len(c.indexes))
	}
}

// Each build changes one of 30 entries, and also stores a large one that no later build uses.
func TestLongSeriesStaysSmall(t *testing.T) {
	c, versions := newCluster(t), make([]int, 30)
	for build := range 150 {
		c.fetches = 0
		j := c.open("build")
		versions[build%len(versions)] = build
		for i, version := range versions {
			key, value := fmt.Sprint(i, "-", version), noise(i+30*version, 300)
			if build == 0 || version == build {
				j.put(key, value)
			}
			j.want(key, value)
		}
		j.put(fmt.Sprint("link-", build), noise(10_000+build, testPackSize*3/4))
		j.Close()
		var total int64
		for _, id := range c.packs {
			info, err := os.Stat(filepath.Join(c.dir, id))
			if err != nil {
				t.Fatal(err)
			}
			total += info.Size()
		}
		if total > testLimit || len(c.packs) > maxPacks || len(c.indexes) != 1 || c.fetches > 3*minMerge {
			t.Fatalf("build %d: %d bytes in %d packs, %d indexes, %d fetches", build, total, len(c.packs), len(c.indexes), c.fetches)
		}
	}
}

func TestUnusedEntriesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		j := c.open("build")
		j.put("unused", noise(1, testPackSize))
		j.put("used", noise(2, testPackSize))
		j.Close()
		for range 3 {
			<-time.After(maxIdle * 2 / 3)
			j = c.open("build")
			j.want("used", noise(2, testPackSize))
			j.Close()
		}
		j = c.open("build")
		j.want("unused", miss)
		j.Close()
		if len(c.packs) != 1 {
			t.Errorf("%d packs remain", len(c.packs))
		}
	})
}

// A job can write any index into its scope.
func FuzzIndex(f *testing.F) {
	valid := index{header{Format: format, Packs: []packInfo{{"p", 9}}}, []record{{Key: keyOf("go", "a"), Stored: 5, Size: 1}}}
	data, err := valid.encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	f.Add(append(slices.Clone(data[:len(data)-1]), 1)) // names a pack that is not listed
	f.Fuzz(func(t *testing.T, data []byte) {
		c := newCluster(t)
		c.indexes, c.packs = []stored{{"x", "build"}}, []string{"p"}
		err := errors.Join(os.WriteFile(filepath.Join(c.dir, "x"), data, 0o600), os.WriteFile(filepath.Join(c.dir, "p"), data, 0o600))
		if err != nil {
			t.Fatal(err)
		}
		j := c.open("build")
		j.want("a", miss)
		j.put("b", "value")
		j.Close()
	})
}
