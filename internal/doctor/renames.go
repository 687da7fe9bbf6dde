package doctor

import (
	"maps"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// checkRenamedEntries reports the flags and pools that name a renamed or removed repository. On a new node or in a new
// pool, the same entry can mean another repository.
func checkRenamedEntries(s *fsm.State) (findings []api.Finding) {
	report := func(place string, renamed fsm.RenamedEntries) {
		for _, entry := range slices.Sorted(maps.Keys(renamed)) {
			findings = append(findings, warning("flags", "replace the entry, and restart the nodes that have it",
				"%s has %s, which now stands for %s", place, entry, renamed[entry]))
		}
	}

	report("--public-read", s.RenamedPublicRead())
	for n := range s.Nodes() {
		report("--reserve-for of "+n.Name, n.Renamed)
	}
	for _, p := range s.Pools() {
		if !p.Removed {
			report("pool "+p.Spec.Name, p.Renamed)
		}
	}
	return findings
}
