//go:build !race

// Finding a bug takes hundreds of seeds, which takes minutes with the race detector. The detector is useless here,
// because each run is one goroutine.

package sim

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// TestPlantedBugs checks that the simulation finds every bug in Bugs.
func TestPlantedBugs(t *testing.T) {
	needs.Time(t)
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
			msg, _, _ := strings.Cut(err.Error(), "\n")
			return fmt.Sprintf("after %d seeds: %s", s-*first+1, msg)
		}
	}
	return ""
}
