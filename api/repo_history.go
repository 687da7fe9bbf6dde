package api

import (
	"slices"
	"time"
)

// median sorts all and returns its median. all must not be empty.
func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[len(all)/2]
}
