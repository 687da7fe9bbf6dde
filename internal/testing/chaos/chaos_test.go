package chaos

import (
	"testing"
	"time"
)

func TestCommand(t *testing.T) {
	for want, config := range map[string]Config{
		`make chaos SEED=7 MINUTES=30`:                    {Seed: 7, Duration: 30 * time.Minute},
		`make chaos SEED=8 MINUTES=1 FAULTS="kill crash"`: {Seed: 8, Duration: time.Minute, Faults: []string{"kill", "crash"}},
	} {
		if got := config.Command(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
