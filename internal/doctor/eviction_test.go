package doctor

import (
	"testing"
	"time"
)

func TestEvictionWarningEnds(t *testing.T) {
	now := time.Now()
	remote := now.AddDate(-1, 0, 0) // the other node's clock is wrong
	reports := []nodeReport{{end: now}, {end: now, report: report{Sent: remote, ArtifactsEvictedAt: remote.Add(-time.Hour)}}}

	for after, want := range map[time.Duration]int{0: 1, 22 * time.Hour: 1, 24 * time.Hour: 0} {
		if got := checkEvictions(reports, now.Add(after)); len(got) != want {
			t.Errorf("after %s: %+v, want %d warnings", after, got, want)
		}
	}
}
