package storage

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

// A missing blob is downloaded once its other holder is back, if this node should hold it and has space for it.
func TestRefetchMissingBlob(t *testing.T) {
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
		"full disk":      {[]fsm.NodeID{"n1", "n2"}, 1 << 20, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			holderDown := true
			fetch := func(context.Context, fsm.NodeID, string) (io.ReadCloser, error) {
				if holderDown {
					return nil, errors.New("the holder is restarting")
				}
				return io.NopCloser(strings.NewReader(text)), nil
			}
			store, err := blob.Open(blob.Config{Dir: t.TempDir(), Budget: tt.budget, Fetch: fetch},
				slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			state, results := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{{SaveCache: &fsm.SaveCache{Entry: fsm.CacheEntry{
				Repo: "r", Scope: "repo", Key: "k",
				Blob: fsm.Blob{Digest: digest, Size: int64(len(text)), Holders: tt.holders},
			}}}})
			if results[0].Err != nil {
				t.Fatal(results[0].Err)
			}
			r := LocalRepairer{
				stores:   map[fsm.BlobKind]Store{fsm.BlobArchive: {Store: store, self: "n1"}},
				state:    func() *fsm.State { return state },
				hasSpace: func(bytes int64) bool { return bytes <= tt.disk }, rate: 1 << 20, log: slog.New(slog.DiscardHandler),
			}
			r.refetchAll(t.Context(), time.Now())
			if store.Has(digest) {
				t.Error("the blob was restored while its holder was down")
			}
			holderDown = false
			r.refetchAll(t.Context(), time.Now())
			if store.Has(digest) != tt.want {
				t.Errorf("blob restored = %v, want %v", !tt.want, tt.want)
			}
		})
	}
}

// Artifacts do not expire before their build ends, because a waiting job may need them.
func TestArtifactsOfUnfinishedBuildDoNotExpire(t *testing.T) {
	w := apitest.New(t, nil, "a")
	id := w.Build("build", "deploy")
	created := time.Now()
	for seq := range uint32(2) {
		job := apitest.Job(id, seq+1)
		w.Assign(job, "a")
		w.Finish(job, fsm.Outcome{Status: fsm.Passed, Artifacts: &fsm.Artifacts{Files: 1, ExpireAt: created.Add(time.Hour)}})
		ref := fsm.BlobRef{Kind: fsm.BlobArchive, Job: apitest.Job(id, 1), N: 1}
		got := expired(w.Nodes["a"].State(), ref, 0, created.Add(2*time.Hour))
		if last := seq == 1; got != last {
			t.Errorf("after %d of 2 jobs: expired = %v, want %v", seq+1, got, last)
		}
	}
}

// Corruption can be found before this node has applied the entry that lists the blob's holders. The download is then
// retried soon, without waiting for the next periodic check.
func TestCorruptBlobIsRetriedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const text = "left by a job"
		sum := sha256.Sum256([]byte(text))
		digest, dir := hex.EncodeToString(sum[:]), t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, digest), []byte("left by a jab"), 0o600); err != nil {
			t.Fatal(err)
		}
		fetch := func(context.Context, fsm.NodeID, string) (io.ReadCloser, error) {
			return io.NopCloser(strings.NewReader(text)), nil
		}
		store, err := blob.Open(blob.Config{Dir: dir, Budget: 1 << 20, Fetch: fetch},
			slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		state := fsm.New()
		r := LocalRepairer{
			stores:        map[fsm.BlobKind]Store{fsm.BlobArchive: {Store: store, self: "n1"}},
			scrubInterval: 24 * time.Hour, rate: 1 << 20, refetchFailed: make(chan struct{}, 1),
			state:    func() *fsm.State { return state },
			hasSpace: func(int64) bool { return true }, log: slog.New(slog.DiscardHandler),
		}
		r.verify(t.Context(), fsm.BlobArchive, digest)
		if store.Has(digest) {
			t.Fatal("the corrupt blob was not deleted")
		}
		state, _ = fsm.Apply(state, 1, 1, []fsm.Command{{SaveCache: &fsm.SaveCache{Entry: fsm.CacheEntry{
			Repo: "r", Scope: "repo", Key: "k",
			Blob: fsm.Blob{Digest: digest, Size: int64(len(text)), Holders: []fsm.NodeID{"n1", "n2"}},
		}}}})
		ctx, stop := context.WithTimeout(t.Context(), time.Minute) // virtual time
		defer stop()
		if err := r.RefetchMissing(ctx); err != nil {
			t.Error(err)
		}
		if !store.Has(digest) {
			t.Error("the blob was not restored within a minute")
		}
	})
}

// A node that restarts more often than the scrub interval must still scrub.
func TestScrubIntervalSpansRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, digest := t.TempDir(), strings.Repeat("0", 64) // matches no content
		if err := os.WriteFile(filepath.Join(dir, digest), []byte("corrupt"), 0o600); err != nil {
			t.Fatal(err)
		}
		store, err := blob.Open(blob.Config{Dir: dir}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		r := LocalRepairer{
			stores: map[fsm.BlobKind]Store{fsm.BlobArchive: {Store: store}}, scrubFile: filepath.Join(t.TempDir(), "scrubbed"),
			state:         fsm.New,
			scrubInterval: 24 * time.Hour, rate: 1 << 20, log: slog.New(slog.DiscardHandler),
		}
		for range 3 {
			if !store.Has(digest) {
				t.Fatal("the scrub ran too early")
			}
			ctx, stop := context.WithTimeout(t.Context(), 9*time.Hour)
			if err := r.Scrub(ctx); err != nil {
				t.Error(err)
			}
			stop()
		}
		if store.Has(digest) {
			t.Error("the corrupt blob was not deleted within 27 hours")
		}
	})
}
