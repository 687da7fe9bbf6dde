package display

import "testing"

func TestCount(t *testing.T) {
	for n, want := range []string{"0 live nodes", "1 live node", "2 live nodes"} {
		if got := Count(n, "live node"); got != want {
			t.Errorf("Count(%d) = %q, want %q", n, got, want)
		}
	}
}
