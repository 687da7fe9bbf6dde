package supervise

import (
	"testing"
	"time"
)

func TestThrottledTime(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"nr_periods 9\nnr_throttled 4\nthrottled_time 2000000\n": 2 * time.Millisecond,
		"usage_usec 9\nnr_throttled 4\nthrottled_usec 2000000\n": 2 * time.Second,
		"usage_usec 9\n": 0,
	} {
		if got := ThrottledTime(text); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
