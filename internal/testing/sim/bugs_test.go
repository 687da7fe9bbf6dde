//go:build !race

// A hunt takes hundreds of seeds, and minutes with the race detector, which finds nothing in
// runs of one goroutine each.

package sim

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// TestPlantedBugs shows what the checks are worth: every bug of Bugs is found.
func TestPlantedBugs(t *testing.T) {
	all := reflect.TypeOf(Bugs{})
	for i := range all.NumField() {
		name := all.Field(i).Name
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var bugs Bugs
			plant(&bugs, name)
			found := findBug(bugs)
			if found == "" {
				t.Errorf("not found within %d seeds", maxSeedsToFind)
			}
			t.Log(name, found)
		})
	}
}

func findBug(bugs Bugs) string {
	for s := *first; s < *first+maxSeedsToFind; s++ {
		if _, err := Run(Options{Seed: s, Bugs: bugs}); err != nil {
			action, _, _ := strings.Cut(err.Error(), "\n")
			return fmt.Sprintf("after %d seeds: %s", s-*first+1, action)
		}
	}
	return ""
}
