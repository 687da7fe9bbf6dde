package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// TestLostCopyIsBroughtAgain when its other holder is back: the state says that this node
// has it. What would not fit is left.
func TestLostCopyIsBroughtAgain(t *testing.T) {
	const text = "left by a job"
	sum := sha256.Sum256([]byte(text))
	digest := hex.EncodeToString(sum[:])
	for name, tt := range map[string]struct {
		holders []fsm.NodeID
		budget  int64
		disk    int64 // free bytes
		want    bool
	}{
		"held here":      {[]fsm.NodeID{"n1", "n2"}, 1 << 20, 1 << 20, true},
		"held by others": {[]fsm.NodeID{"n2", "n3"}, 1 << 20, 1 << 20, false},
		"in the bucket":  {[]fsm.NodeID{"n1", fsm.BucketHolder("b")}, 1 << 20, 1 << 20, false},
		"over budget":    {[]fsm.NodeID{"n1", "n2"}, 1, 1 << 20, false},
		"a full disk":    {[]fsm.NodeID{"n1", "n2"}, 1 << 20, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			away := true
			store, err := blob.Open(blob.Config{Dir: t.TempDir(), Budget: tt.budget, Fetch: func(context.Context, fsm.NodeID, string) (io.ReadCloser, error) {
				if away {
					return nil, errors.New("it restarts")
				}
				return io.NopCloser(strings.NewReader(text)), nil
			}}, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			state, results := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{{SaveCache: &fsm.SaveCache{Entry: fsm.CacheEntry{
				Repo: "r", Scope: "repo", Key: "k", Blob: fsm.Blob{Digest: digest, Size: int64(len(text)), Holders: tt.holders},
			}}}})
			if results[0].Err != nil {
				t.Fatal(results[0].Err)
			}
			s := scrubber{
				stores: map[fsm.BlobKind]blobs{fsm.BlobArchive: {Store: store, self: "n1"}},
				state:  func() *fsm.State { return state }, room: func(bytes int64) bool { return bytes <= tt.disk }, limit: 1 << 20, log: slog.New(slog.DiscardHandler),
			}
			s.bring(t.Context(), time.Now())
			if store.Has(digest) {
				t.Error("it came from nowhere")
			}
			away = false
			s.bring(t.Context(), time.Now())
			if store.Has(digest) != tt.want {
				t.Errorf("it is here: %v, want %v", !tt.want, tt.want)
			}
		})
	}
}

// TestArtifactsOfAnOpenBuild are kept whatever their time: a job that waits may need them.
func TestArtifactsOfAnOpenBuild(t *testing.T) {
	w := apitest.New(t, nil, "a")
	id := w.Build("build", "deploy")
	made := time.Now()
	for seq := range uint32(2) {
		job := apitest.Job(id, seq+1)
		w.Assign(job, "a")
		w.Finish(job, fsm.Outcome{Status: fsm.Passed, Artifacts: &fsm.Artifacts{Files: 1, ExpireAt: made.Add(time.Hour)}})
		gone := new(scrubber).expired(w.Nodes["a"].State(), fsm.BlobRef{Kind: fsm.BlobArchive, Job: apitest.Job(id, 1), N: 1}, made.Add(2*time.Hour))
		if last := seq == 1; gone != last {
			t.Errorf("after %d of 2 jobs it is gone: %v", seq+1, gone)
		}
	}
}

// TestRotIsFoundEarly, before the log has told this node what the blob is of: it is brought
// again soon after, and not at the next look at all blobs.
func TestRotIsFoundEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const text = "left by a job"
		sum := sha256.Sum256([]byte(text))
		digest, dir := hex.EncodeToString(sum[:]), t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, digest), []byte("left by a jab"), 0o600); err != nil {
			t.Fatal(err)
		}
		store, err := blob.Open(blob.Config{Dir: dir, Budget: 1 << 20, Fetch: func(context.Context, fsm.NodeID, string) (io.ReadCloser, error) {
			return io.NopCloser(strings.NewReader(text)), nil
		}}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		state := fsm.New()
		s := scrubber{
			stores: map[fsm.BlobKind]blobs{fsm.BlobArchive: {Store: store, self: "n1"}}, every: 24 * time.Hour, limit: 1 << 20, lacking: make(chan struct{}, 1),
			state: func() *fsm.State { return state }, room: func(int64) bool { return true }, log: slog.New(slog.DiscardHandler),
		}
		s.check(t.Context(), fsm.BlobArchive, s.stores[fsm.BlobArchive], digest)
		if store.Has(digest) {
			t.Fatal("what has rotted is still here")
		}
		state, _ = fsm.Apply(state, 1, 1, []fsm.Command{{SaveCache: &fsm.SaveCache{Entry: fsm.CacheEntry{
			Repo: "r", Scope: "repo", Key: "k", Blob: fsm.Blob{Digest: digest, Size: int64(len(text)), Holders: []fsm.NodeID{"n1", "n2"}},
		}}}})
		ctx, stop := context.WithTimeout(t.Context(), time.Minute) // virtual
		defer stop()
		if err := s.restock(ctx); err != nil {
			t.Error(err)
		}
		if !store.Has(digest) {
			t.Error("it is not back after a minute")
		}
	})
}

// TestScrubCountsOverRestarts: a node that is started more often than it is to look through
// its blobs does so all the same.
func TestScrubCountsOverRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, digest := t.TempDir(), strings.Repeat("0", 64) // which is no file's that anybody knows
		if err := os.WriteFile(filepath.Join(dir, digest), []byte("rotten"), 0o600); err != nil {
			t.Fatal(err)
		}
		store, err := blob.Open(blob.Config{Dir: dir}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		s := scrubber{
			stores: map[fsm.BlobKind]blobs{fsm.BlobArchive: {Store: store}}, memory: filepath.Join(t.TempDir(), "scrubbed"),
			state: fsm.New, every: 24 * time.Hour, limit: 1 << 20, log: slog.New(slog.DiscardHandler),
		}
		for range 3 {
			if !store.Has(digest) {
				t.Fatal("it was looked at before its time")
			}
			ctx, stop := context.WithTimeout(t.Context(), 9*time.Hour)
			if err := s.run(ctx); err != nil {
				t.Error(err)
			}
			stop()
		}
		if store.Has(digest) {
			t.Error("what has rotted is still here after 27 hours")
		}
	})
}
