package storage

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
)

func TestJobsWaitOnlyForABucketThatIsDown(t *testing.T) {
	dir := t.TempDir()
	b, err := OpenBucket(t.Context(), "file://"+dir, t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	if err := b.Claim(t.Context(), "cluster"); err != nil {
		t.Fatal(err)
	}

	for _, isDown := range []bool{false, true} {
		_, err := b.fetch(t.Context(), b.Holder(), fsm.BlobArchive, strings.Repeat("0", 64))
		if err == nil || errors.Is(err, failedstart.ErrOutage) != isDown {
			t.Errorf("down: %t: got %v", isDown, err)
		}

		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
	}
}
