package clock

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

const year = 365 * 24 * time.Hour

func (c *Clock) setError(d time.Duration) *Clock {
	c.wall = func() time.Time { return time.Now().Add(d) }
	return c
}

func TestMajority(t *testing.T) {
	for name, tt := range map[string]struct {
		voters []string
		own    time.Duration
		others map[string]time.Duration
		want   time.Duration // the error of Now
	}{
		"ahead":            {[]string{"a", "b", "c"}, year, map[string]time.Duration{"b": 0, "c": time.Second}, 0},
		"behind":           {[]string{"a", "b", "c"}, -year, map[string]time.Duration{"b": 0, "c": 0}, 0},
		"usual skew":       {[]string{"a", "b", "c"}, time.Second, map[string]time.Duration{"b": 0, "c": 0}, time.Second},
		"another is wrong": {[]string{"a", "b", "c"}, 0, map[string]time.Duration{"b": year, "c": 0}, 0},
		"one against one":  {[]string{"a", "b", "c"}, 0, map[string]time.Duration{"b": year}, 0},
		"non-voter":        {[]string{"b"}, year, map[string]time.Duration{"b": 0}, 0},
		"alone":            {[]string{"a"}, year, nil, year},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := Open("", "a")
			c.SetVoters(tt.voters)
			for id, d := range tt.others {
				c.Observe(id, time.Now().Add(d))
			}

			time.Sleep(time.Minute)
			c.setError(tt.own)
			if got := time.Until(c.Now()); got != tt.want || c.Offset("a") != tt.own-tt.want {
				t.Errorf("%s: the time is %s off, and the offset is %s", name, got, c.Offset("a"))
			}
			if got := time.Until(c.Settled()); got != min(tt.own, tt.want) {
				t.Errorf("%s: the settled time is %s off", name, got)
			}
		})
	}
}

func TestClocksDifferWithoutMajority(t *testing.T) {
	c := Open("", "a").setError(-year)
	c.SetVoters([]string{"a", "b", "c", "down"})
	c.Observe("b", time.Now().Add(year))
	c.Observe("c", time.Now())

	for id, want := range map[string]bool{"a": false, "b": true, "c": true, "down": false} {
		if c.Differs(id) != want {
			t.Errorf("Differs(%s) = %t", id, !want)
		}
	}
}

func TestSettledFollowsOnlyALastingJump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "clock.json")

		// Each step is a start of the node.
		for i, step := range []struct{ clock, uptime, want time.Duration }{
			{0, 23 * time.Hour, 0},
			{year, 23 * time.Hour, 0},
			{0, 48 * time.Hour, 0},
			{-year, time.Hour, -year},
			{0, 23 * time.Hour, -year},
			{0, 25 * time.Hour, 0},
			{time.Minute, time.Hour, time.Minute},
			{year, 48 * time.Hour, year},
		} {
			c := Open(path, "a").setError(step.clock)
			for range step.uptime / time.Hour {
				time.Sleep(time.Hour)
				c.Settled()
			}

			if got := time.Until(c.Settled()); got != step.want {
				t.Errorf("step %d: the settled time is %s off, want %s", i, got, step.want)
			}
			if err := c.Save(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestFirstStartAfterUpgradeNoticesJump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Open("", "a").setError(year)
		c.ContinueFrom(time.Now())

		if got := time.Until(c.Settled()); got != 0 {
			t.Errorf("the settled time is %s off", got)
		}
	})
}
