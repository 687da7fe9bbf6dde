package storage

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/checkpoint"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func TestFullDiskSparesArtifacts(t *testing.T) {
	store, err := blob.Open(blob.Config{Dir: t.TempDir()}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	w := apitest.New(t, nil, "a")
	id, now := w.Build("kept", "expired", "made-again"), w.Nodes["a"].State().Now()
	var blobs []blob.Info
	names := make(map[string]string) // by digest
	put := func(prefix, name string, usedAt time.Time) fsm.Blob {
		digest, _, err := store.Put(t.Context(), strings.NewReader(prefix+name), 1<<10)
		if err != nil {
			t.Fatal(err)
		}
		blobs, names[digest] = append(blobs, blob.Info{Digest: digest, UsedAt: usedAt}), name
		return fsm.Blob{Digest: digest}
	}
	before, after := now.Add(-time.Hour), now.Add(time.Hour)
	for i, artifacts := range []*fsm.Artifacts{
		{Files: 1, Archive: put("", "kept", before)},
		{Files: 1, Archive: put("", "expired", before), ExpireAt: now.Add(-time.Second)},
		{Files: 1, Archive: put("", "made-again", after), ExpireAt: now.Add(-time.Second)},
	} {
		job := apitest.Job(id, uint32(i+1))
		w.Assign(job, "a")
		w.Finish(job, fsm.Outcome{Status: fsm.Passed, Artifacts: artifacts})
	}
	put("", "archived", before)
	w.Must(fsm.Command{SaveCache: &fsm.SaveCache{Entry: fsm.CacheEntry{
		Repo: "acme/api", Scope: "branch/main", Key: "k", Blob: put("", "unmarked-cache", after),
	}}})
	put(archive.CacheMarker, "cache", after)
	put(checkpoint.Magic, "checkpoint", after)

	for node, c := range map[string]struct {
		state *fsm.State
		want  []string
	}{
		"voter":     {w.Nodes["a"].State(), []string{"expired", "unmarked-cache", "cache", "checkpoint"}},
		"non-voter": {fsm.New(), []string{"cache", "checkpoint"}},
	} {
		var got []string
		for _, b := range expendable(slices.Clone(blobs), store, c.state) {
			got = append(got, names[b.Digest])
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("a %s may evict %q, want %q", node, got, c.want)
		}
	}
}
