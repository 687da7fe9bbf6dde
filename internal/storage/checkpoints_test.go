package storage

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/checkpoint"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func TestSweepCheckpoints(t *testing.T) {
	store, err := blob.Open(blob.Config{Dir: t.TempDir()}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	put := func(text string) string {
		digest, _, err := store.Put(t.Context(), strings.NewReader(text), 1<<10)
		if err != nil {
			t.Fatal(err)
		}
		return digest
	}
	artifact, referenced, orphan := put("an artifact of an archived build"), put(checkpoint.Magic+"a"), put(checkpoint.Magic+"b")
	w, now := apitest.New(t, nil, "a"), time.Now()
	w.FailAfterCheckpoint(referenced)
	state, _ := fsm.Apply(w.Nodes["a"].State(), w.Index+1, 1, []fsm.Command{{At: now.Add(time.Hour), RaiseEpoch: &fsm.RaiseEpoch{}}})

	sweeper := checkpointSweeper{store: store}
	for _, tt := range []struct {
		name                       string
		state                      *fsm.State
		after                      time.Duration
		wantReferenced, wantOrphan bool
	}{
		{"a node without the state", fsm.New(), time.Hour, true, true},
		{"a voter", state, time.Hour, true, false},
		{"after the retention", state, fsm.CheckpointRetention + time.Hour, false, false},
	} {
		if err := sweeper.sweep(tt.state, now.Add(tt.after)); err != nil {
			t.Fatal(err)
		}
		if !store.Has(artifact) || store.Has(referenced) != tt.wantReferenced || store.Has(orphan) != tt.wantOrphan {
			t.Errorf("%s: kept the artifact: %v, the referenced checkpoint: %v, the other checkpoint: %v",
				tt.name, store.Has(artifact), store.Has(referenced), store.Has(orphan))
		}
	}
}
