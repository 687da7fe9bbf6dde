package storage

import (
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func TestFullDiskSparesArtifacts(t *testing.T) {
	w := apitest.New(t, nil, "a")
	id, now := w.Build("kept", "expired"), w.Nodes["a"].State().Now()
	for i, artifacts := range []*fsm.Artifacts{
		{Files: 1, Archive: fsm.Blob{Digest: "kept"}},
		{Files: 1, Archive: fsm.Blob{Digest: "expired"}, ExpireAt: now.Add(-time.Second)},
	} {
		job := apitest.Job(id, uint32(i+1))
		w.Assign(job, "a")
		w.Finish(job, fsm.Outcome{Status: fsm.Passed, Artifacts: artifacts})
	}
	for voter, want := range map[bool]string{true: "expired cache", false: "expired cache newer"} {
		before := now.Add(-time.Hour)
		var got []string
		for _, b := range withoutArtifacts([]blob.Info{
			{Digest: "kept", UsedAt: before}, {Digest: "expired", UsedAt: before}, {Digest: "cache", UsedAt: before},
			{Digest: "newer", UsedAt: now.Add(time.Hour)},
		}, w.Nodes["a"].State(), voter) {
			got = append(got, b.Digest)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("with voter %t, the evictable blobs are %q, want %q", voter, got, want)
		}
	}
}
