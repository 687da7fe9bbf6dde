package fsm

import (
	"encoding/binary"
	"maps"
	"slices"
	"strconv"

	"github.com/codepr/narwhal/pipeline"
)

// PlacementKey returns a key for the nodes that may run a job in this state, ignoring their capacity. Node.Matches,
// Node.Allows, Reservation, IsolationRefusal, EngineHosts and Node.TakesTurns give the same result for all jobs with the
// same key, so a caller with a long queue needs to check only one of them.
func (s *State) PlacementKey(j *Job) string {
	b, _ := s.Build(j.ID.Build)
	return s.policy().placementKey(b, j)
}

// placementKey must include each property of a job that one of those rules reads.
func (p policy) placementKey(b *Build, j *Job) string {
	key := make([]byte, 0, 128)
	add := func(parts ...string) {
		for _, part := range parts {
			key = append(binary.AppendUvarint(key, uint64(len(part))), part...)
		}
	}
	var scope string // the rules for environments and generated jobs read more of the job and its build
	if j.Environment() != "" {
		scope = j.ID.String()
	} else if j.Parent != 0 {
		scope = "from " + JobID{Build: b.ID, Seq: j.Parent}.String() + strconv.FormatBool(j.hasFixedRunner())
	}
	level := p.trust(b)
	add(string(j.Kind), j.Repo, string(level), strconv.FormatBool(p.deploysProtectedBase(b)), scope)

	// For other builds, the repository and the level decide.
	mayHaveProtectedRef := level == TrustProtected || b.Commit.Event == EventPullRequest
	if mayHaveProtectedRef && p.grantsEngine(b) {
		add(string(pipeline.CapEngine))
	}
	if needs := pipeline.Allowlist(nil).Missing(j.Spec); len(needs) > 0 {
		add(strconv.FormatBool(j.Spec.Workflow != nil))
		add(needs...)
	}
	add("") // no capability is empty
	if j.Spec != nil && len(j.Spec.Labels) > 0 {
		for _, name := range slices.Sorted(maps.Keys(j.Spec.Labels)) {
			add(name, j.Spec.Labels[name])
		}
	}
	return string(key)
}
