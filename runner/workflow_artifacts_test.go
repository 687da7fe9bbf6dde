package runner

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
)

// bucketBlobs has its blobs in a bucket that is down until a given time.
type bucketBlobs struct {
	*fakeBlobs
	until time.Time
}

func (b bucketBlobs) Path(ctx context.Context, blob fsm.Blob) (string, error) {
	if time.Now().Before(b.until) {
		return "", failedstart.ErrOutage
	}
	return b.fakeBlobs.Path(ctx, blob)
}

func TestDownloadWaitsForTheBucket(t *testing.T) {
	for down, wantFile := range map[time.Duration]bool{5 * time.Minute: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			fx := newArchiveFixture(t)
			digest, _, err := fx.blobStore.Put(t.Context(), strings.NewReader("archive"), 100)
			if err != nil {
				t.Fatal(err)
			}

			fx.blobs = bucketBlobs{fx.blobStore, time.Now().Add(down)}
			s := &channelServer{archiveTransfer: fx.archiveTransfer, logf: fx.logf}

			f, err := s.openArtifacts(t.Context(), fsm.Blob{Digest: digest})
			if err == nil {
				f.Close()
			}
			if (err == nil) != wantFile || len(fx.logLines) != 1 {
				t.Errorf("down for %s: error %v, log %q", down, err, fx.logLines)
			}
		})
	}
}
