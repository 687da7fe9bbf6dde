package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// slowWriter takes a millisecond for each write.
type slowWriter struct{}

func (slowWriter) Write(b []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return len(b), nil
}

// TestThrottle does one second of writes in virtual time, while entries are applied during the first writes.
func TestThrottle(t *testing.T) {
	for entries, want := range map[int]time.Duration{0: time.Second, 1: time.Second + busyPeriod/2, 1000: 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			state, start := fsm.New(), time.Now()
			w := throttle(slowWriter{}, func() *fsm.State { return state })
			for i := range 1000 {
				if i < entries {
					state = fsm.New()
				}
				if _, err := w.Write([]byte("item")); err != nil {
					t.Fatal(err)
				}
			}
			if took := time.Since(start); (took - want).Abs() > throttleSlice {
				t.Errorf("with %d concurrent entries, writing took %s, want %s", entries, took, want)
			}
		})
	}
}
