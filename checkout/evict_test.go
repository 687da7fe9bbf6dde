package checkout

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// openAgedMirrors creates mirrors of two repositories, backdates their last use by hours (a is the older), and
// reopens them. whileClosed, if not nil, is called with their directories before reopening. Do not use it in
// parallel tests: a git process that is starting briefly inherits the directory lock.
func openAgedMirrors(t *testing.T, whileClosed func(dirs []string)) (s *Mirrors, a, b *origin, dir string) {
	t.Helper()
	a, b = newOrigin(t), originAt(t, t.TempDir(), "acme/other.git", "sha1")
	cfg := Config{Dir: t.TempDir(), Protocols: []string{"file"}}
	log := slog.New(slog.DiscardHandler)
	s, err := Open(cfg, log)
	if err != nil {
		t.Fatal(err)
	}
	var dirs []string
	for _, o := range []*origin{a, b} {
		sha := o.commit("refs/heads/main", files{"f": o.name})
		ensure(t, s, o.commitAt(sha, "refs/heads/main"))
		dirs = append(dirs, mirrorOf(t, s, o.commitAt(sha, "")).dir)
	}
	if got := s.Idle(nil); len(got) != 0 {
		t.Errorf("recently used mirrors are listed as idle: %+v", got)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for i, d := range dirs {
		then := time.Now().Add(time.Duration(i-4) * time.Hour)
		if err := os.Chtimes(filepath.Join(d, labelFile), then, then); err != nil {
			t.Fatal(err)
		}
	}
	if whileClosed != nil {
		whileClosed(dirs)
	}
	return open(t, func(c *Config) { c.Dir = cfg.Dir }), a, b, cfg.Dir
}

func TestEvictLeastRecentlyUsedFirst(t *testing.T) {
	s, a, _, dir := openAgedMirrors(t, nil)
	idle := s.Idle(nil)
	if len(idle) != 2 || idle[0].Repo != "acme/api" || idle[0].Bytes < 100 || time.Since(idle[0].Used) < 3*time.Hour {
		t.Fatalf("idle: %+v", idle)
	}
	if freed, err := s.Evict(0, nil); freed != 0 || err != nil {
		t.Errorf("Evict(0) = %d, %v; want 0", freed, err)
	}
	if freed, err := s.Evict(1, nil); freed != idle[0].Bytes || err != nil {
		t.Errorf("freed %d, %v", freed, err)
	}
	if got := s.Have(); !slices.Equal(got, []string{"acme/other"}) {
		t.Errorf("Have() = %v", got)
	}
	if left, err := filepath.Glob(filepath.Join(dir, ".new-*")); err != nil || len(left) > 0 {
		t.Errorf("leftover directories: %v, %v", left, err)
	}
	// The evicted mirror is recreated on demand.
	sha := a.git("rev-parse", "refs/heads/main")
	ws := newWorkspace(t, s, a.commitAt(sha, "refs/heads/main"), pipeline.Clone{})
	if got := read(t, filepath.Join(ws, "f")); got != a.name {
		t.Errorf("file contains %q", got)
	}
	if freed, err := s.Evict(1<<40, nil); freed != idle[1].Bytes || err != nil {
		t.Errorf("freed %d, %v; want only the second mirror, because the first is in use again", freed, err)
	}
	if got := s.Have(); !slices.Equal(got, []string{"acme/api"}) {
		t.Errorf("Have() = %v", got)
	}
}

// A mirror is not evicted if a workspace uses it, a fetch is running, or it was used after it was listed as idle.
func TestEvictSkipsMirrorsInUse(t *testing.T) {
	s, a, b, _ := openAgedMirrors(t, nil)
	var first, second *mirror
	for _, m := range s.mirrors {
		if m.Repo == "acme/api" {
			first = m
		} else {
			second = m
		}
	}
	second.writeLock <- struct{}{}
	if freed, err := s.Evict(1<<40, []string{first.objects()}); freed != 0 || err != nil {
		t.Errorf("freed %d, %v", freed, err)
	}
	<-second.writeLock
	if got := s.Idle(nil); len(got) != 2 {
		t.Fatalf("idle: %+v", got)
	}
	found := s.evictionCandidates(nil)
	for _, o := range []*origin{a, b} { // use both before they are evicted
		ensure(t, s, o.commitAt(o.git("rev-parse", "refs/heads/main"), "refs/heads/main"))
	}
	for _, candidate := range found {
		if trash, err := s.detach(candidate.mirror, nil); trash != "" || err != nil {
			t.Errorf("%s was moved to %q, %v", candidate.Repo, trash, err)
		}
	}
}

// Ensure and ReadFile succeed even if the mirror is evicted concurrently.
func TestEvictConcurrentWithEnsure(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	c := o.commitAt(o.commit("refs/heads/main", files{"f": "1"}), "refs/heads/main")
	s := open(t)
	ensure(t, s, c)
	m := mirrorOf(t, s, c)
	longAgo := time.Now().Add(-2 * minIdleTime)
	for range 20 {
		s.mu.Lock()
		m.used = longAgo
		err := os.Chtimes(filepath.Join(m.dir, labelFile), longAgo, longAgo)
		s.mu.Unlock()
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		wait := make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() {
			<-wait
			err := s.Ensure(context.Background(), c)
			if err == nil {
				_, err = s.ReadFile(context.Background(), c, "f")
			}
			done <- err
		})
		close(wait)
		if _, err := s.Evict(1, nil); err != nil {
			t.Error(err)
		}
		wg.Wait()
		if err := <-done; err != nil {
			t.Fatalf("during eviction: %v", err)
		}
	}
}

func TestOpenClearsKilledFetches(t *testing.T) {
	var leftover string
	openAgedMirrors(t, func(dirs []string) {
		leftover = filepath.Join(dirs[0], "objects", "pack", "tmp_pack_abc")
		write(t, leftover, "partial pack", 0o444)
	})
	if exists(leftover) {
		t.Error("Open did not remove a partial pack")
	}
}
