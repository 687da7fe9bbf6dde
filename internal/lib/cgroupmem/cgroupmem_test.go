package cgroupmem

import (
	"os"
	"path/filepath"
	"testing"
)

func TestStayedBelow(t *testing.T) {
	v1 := func(peak string) map[string]string {
		return map[string]string{
			"memory.max_usage_in_bytes": peak, "memory.oom_control": "oom_kill_disable 0\nunder_oom 0\noom_kill 1",
		}
	}
	v2 := func(peak, ooms string) map[string]string {
		return map[string]string{
			"memory.peak": peak, "memory.events": "low 0\nhigh 0\nmax 7\noom " + ooms + "\noom_kill 1\noom_group_kill 0",
		}
	}

	for name, c := range map[string]struct {
		files map[string]string
		kills int
		below bool
	}{
		"v1, own limit":                {v1("99900000"), 1, false},
		"v1, host":                     {v1("50000000"), 1, true},
		"v2, own limit":                {v2("100000000", "1"), 1, false},
		"v2, host and full page cache": {v2("100000000", "0"), 1, true},
		"v2, own limit and no peak":    {v2("", "1"), 1, false},
		"no cgroup":                    {nil, 0, false},
	} {
		dir := t.TempDir()
		for file, text := range c.files {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}

		if got := Read(dir); got.Kills != c.kills || got.StayedBelow(1e8) != c.below {
			t.Errorf("%s: got %+v, want %d kills and StayedBelow = %t", name, got, c.kills, c.below)
		}
	}
}
