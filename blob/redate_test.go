package blob_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/codepr/narwhal/blob"
)

func TestRedateMovesOnlyForwardAndNotIntoTheFuture(t *testing.T) {
	usedAt := time.Now().Add(-2 * time.Hour).Truncate(time.Second)

	for shift, want := range map[time.Duration]time.Duration{time.Hour: time.Hour, -time.Hour: 0, 3 * time.Hour: 0} {
		s, dir := open(t, blob.Config{})
		if err := os.Chtimes(filepath.Join(dir, put(t, s, "log")), usedAt, usedAt); err != nil {
			t.Fatal(err)
		}

		if err := s.Redate(func(at time.Time) time.Time { return at.Add(shift) }); err != nil {
			t.Fatal(err)
		}
		if list, err := s.List(); err != nil || len(list) != 1 || list[0].UsedAt.Sub(usedAt) != want {
			t.Errorf("corrected by %s: %v, error %v; want a last use at %s", shift, list, err, usedAt.Add(want))
		}
	}
}
