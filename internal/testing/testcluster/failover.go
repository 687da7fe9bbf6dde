package testcluster

import (
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// FailoverResult describes how a set of builds was affected when the leader was killed.
type FailoverResult struct {
	NextDispatch time.Duration // time from the kill to the next assignment; an hour if there was none
	Lost         []api.Build   // builds that did not pass
	Duplicated   int           // builds returned for two requests, plus extra passed attempts
}

// CheckFailover checks finished builds, one for each request, against the time at which the leader was killed.
func CheckFailover(builds []api.Build, killed time.Time) FailoverResult {
	result := FailoverResult{NextDispatch: time.Hour}
	seen := make(map[fsm.BuildID]bool)
	for _, b := range builds {
		if seen[b.ID] {
			result.Duplicated++
		}
		seen[b.ID] = true
		if b.Status != fsm.Passed {
			result.Lost = append(result.Lost, b)
		}
		for _, j := range b.Jobs {
			passed := 0
			for _, a := range j.Attempts {
				if a.Status == fsm.Passed {
					passed++
				}
				if after := a.AssignedAt.Sub(killed); after > 0 {
					result.NextDispatch = min(result.NextDispatch, after)
				}
			}
			result.Duplicated += max(0, passed-1)
		}
	}
	return result
}
