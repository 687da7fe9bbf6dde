package worker

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/blob"
)

func TestUnusedLocalCopiesAreDeleted(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	store, err := blob.Open(blob.Config{Dir: dir}, slog.New(slog.DiscardHandler))
	check(err)

	put := func(text string, age time.Duration) string {
		digest, _, err := store.Put(t.Context(), strings.NewReader(text), 100)
		check(err)
		check(os.Chtimes(filepath.Join(dir, digest), time.Time{}, time.Now().Add(-age)))
		return digest
	}
	unused := put("unused", 2*time.Hour)
	put("used", 2*time.Hour)
	defer store.Pin(put("uploading", 2*time.Hour))()

	listed, err := deleteUnused(store, nil)
	check(err)
	put("used", time.Hour)

	listed, err = deleteUnused(store, listed)
	check(err)
	if len(listed) != 2 || store.Has(unused) {
		t.Errorf("the store has %+v, want all but %s", listed, unused)
	}
}
