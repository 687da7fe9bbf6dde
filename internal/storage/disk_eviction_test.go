package storage

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

func TestFullDiskEvictsArtifactsAfterNewerImages(t *testing.T) {
	files, err := blob.Open(blob.Config{Dir: t.TempDir()}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}

	isArtifact := make(map[string]bool) // by digest
	for _, content := range []string{"an artifact", archive.CacheMarker} {
		digest, _, err := files.Put(t.Context(), strings.NewReader(content), 1<<10)
		if err != nil {
			t.Fatal(err)
		}
		isArtifact[digest] = content != archive.CacheMarker
	}
	imageUsedAt := time.Now().Add(time.Hour)

	for _, bucket := range []*Bucket{nil, {}} {
		s := &Storage{Archives: Store{Store: files, bucket: bucket}, deps: Deps{State: fsm.New}}
		list, err := s.EvictableArchives().List()
		if err != nil || len(list) != len(isArtifact) {
			t.Fatalf("got %v, %v", list, err)
		}

		for _, f := range list {
			if last := f.UsedAt.After(imageUsedAt); last != (isArtifact[f.Digest] && bucket == nil) {
				t.Errorf("artifact: %t, bucket: %t, evicted last: %t", isArtifact[f.Digest], bucket != nil, last)
			}
		}
	}
}
