package duration

import (
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "0d": 0, "-5s": -5 * time.Second, "1.5h": 90 * time.Minute, "720h0m0s": 720 * time.Hour,
		"30d": 720 * time.Hour, "1d12h": 36 * time.Hour, "106751d": 106751 * 24 * time.Hour,
	} {
		if got, err := Parse(text); got != want || err != nil {
			t.Errorf("Parse(%q) = %v, %v; want %v", text, got, err, want)
		}
	}

	for _, text := range []string{"", "30", "d", "-1d", "1.5d", "1d-1h", "1d2", "1h1d", "2days", "106752d", "106751d24h"} {
		if got, err := Parse(text); err == nil {
			t.Errorf("Parse(%q) = %v, want an error", text, got)
		}
	}
}
