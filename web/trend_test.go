package web

import (
	"testing"
	"time"
)

func TestDurationAxis(t *testing.T) {
	for _, test := range []struct {
		longest, top time.Duration
		unit         string
	}{
		{1, 2 * time.Millisecond, "ms"},
		{730 * time.Millisecond, 750 * time.Millisecond, "ms"},
		{1600 * time.Millisecond, 2 * time.Second, "s"},
		{95 * time.Second, 100 * time.Second, "s"},
		{5 * time.Minute, 6 * time.Minute, "min"},
		{3 * time.Hour, 4 * time.Hour, "h"},
	} {
		if top, _, unit := durationAxis(test.longest); top != test.top || unit != test.unit {
			t.Errorf("durationAxis(%s) = %s in %s, want %s in %s", test.longest, top, unit, test.top, test.unit)
		}
	}
}
