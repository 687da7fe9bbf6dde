package filehole

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFirst(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	for name, tt := range map[string]struct {
		content     string
		limit, want int64
	}{
		"a hole":                 {"ab\x00d\x00", 5, 2},
		"a hole in a later read": {long + "\x00x", 100_002, 100_000},
		"a hole after the limit": {long + "x\x00", 100_000, 100_000},
		"a shorter file":         {"abc", 10, 3},
		"a limit of zero":        {"abc", 0, 0},
	} {
		path := filepath.Join(t.TempDir(), "log")
		if err := os.WriteFile(path, []byte(tt.content), 0o600); err != nil {
			t.Fatal(err)
		}

		if got, err := First(path, tt.limit); err != nil || got != tt.want {
			t.Errorf("%s: got %d (error %v), want %d", name, got, err, tt.want)
		}
	}
}
