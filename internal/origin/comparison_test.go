package origin

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

func TestComparisonIsRenewedBeforeItExpires(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for hours, want := range map[time.Duration]struct{ due, counts bool }{
		0:     {false, true},
		7:     {true, true},
		25:    {true, false},
		-9000: {true, false}, // recorded by a leader with a wrong clock
	} {
		r := &fsm.Repo{ForgeID: "7", Link: &fsm.ForgeLink{}, ComparedAt: now.Add(-hours * time.Hour)}
		if due, err := ComparisonDue(r, now), CheckLastComparison(r, now); due != want.due || (err == nil) != want.counts {
			t.Errorf("after %d hours: due = %t, error = %v", hours, due, err)
		}
	}
}
