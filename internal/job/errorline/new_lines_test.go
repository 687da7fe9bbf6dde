package errorline

import "testing"

func TestNewLinesIgnoreWhatAlwaysChanges(t *testing.T) {
	for _, c := range []struct {
		passed, failed string
		isNew          bool
	}{
		{"2026-01-02T09:00:01Z started", "2026-02-03T11:30:00Z started", false},
		{"fetched 900 kB in 12 ms", "fetched 1.2 MB in 3 s", false},
		{"[3/90] wrote /attempts/7.1-1/a.o", "[14/91] wrote /attempts/12.1-2/a.o", false},
		{"commit 3f9a0c1", "\x1b[1mcommit\x1b[0m  b77e210", false},
		{"a", "-----", false},
		{"status 200", "status 503", true},
		{"wrote /attempts/7.1-1/a.o", "wrote /attempts/7.1-1/b.o", true},
		{"成功", "失敗", true},
	} {
		var lines NewLines
		lines.Add(1, c.failed)
		lines.Remove(c.passed)
		if got := len(lines.Last(1)) > 0; got != c.isNew {
			t.Errorf("%q after %q: new = %v", c.failed, c.passed, got)
		}
	}
}
