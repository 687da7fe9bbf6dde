package origin

// This file decides how long the comparison of a linked repository's ID counts while its forge's API is down.

import (
	"fmt"
	"time"

	"github.com/codepr/narwhal/fsm"
)

const (
	// compareEvery keeps a thousand repositories at 3% of GitHub's rate limit.
	compareEvery = 6 * time.Hour
	// comparisonLasts limits the time in which a takeover of the path can go unnoticed.
	comparisonLasts = 24 * time.Hour
)

// ComparisonDue reports whether the leader should ask the forge for the ID of r, and record the result.
func ComparisonDue(r *fsm.Repo, now time.Time) bool {
	return r.Link != nil && r.ForgeID != "" && now.Sub(r.ComparedAt).Abs() >= compareEvery
}

// CheckLastComparison returns nil if the forge has recently confirmed the ID of r. It returns ErrReplaced if the forge
// last reported another one, or denied access.
func CheckLastComparison(r *fsm.Repo, now time.Time) error {
	if r.Replaced {
		return fmt.Errorf("%s is inaccessible or %w, according to its last response", r.Name, ErrReplaced)
	}
	if now.Sub(r.ComparedAt).Abs() >= comparisonLasts {
		return fmt.Errorf("the forge has not confirmed the ID of %s in the last day; retry when its API responds", r.Name)
	}
	return nil
}
