package node

import "testing"

func TestGCPercent(t *testing.T) {
	for _, tt := range []struct {
		live, index uint64
		want        int
	}{{0, 0, 100}, {80, 0, 100}, {80, 40, 50}, {80, 79, minGCPercent}, {0, 40, minGCPercent}} {
		if got := gcPercent(tt.live, tt.index); got != tt.want {
			t.Errorf("gcPercent(%d, %d) = %d, want %d", tt.live, tt.index, got, tt.want)
		}
	}
}
