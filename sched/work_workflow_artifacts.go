package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// runArtifacts returns the artifacts that a job's actions can download, by job name: the uploads of all jobs of its
// workflow, or of narwhal.yml, that have ended.
func runArtifacts(s *fsm.State, j *fsm.Job) map[string]fsm.Artifacts {
	out := make(map[string]fsm.Artifacts)
	for other := range s.Jobs(j.ID.Build) {
		a, _ := other.Current()
		if a.Artifacts == nil || !other.Status.Terminal() || a.Artifacts.Uploaded() == nil {
			continue
		}

		key := other.Name
		if _, ok := declaredArtifacts(a.Artifacts); ok { // those have the job's name
			key += "\x00uploads"
		}
		if other.Spec != nil && other.Spec.Workflow.SameRun(j.Spec.Workflow) {
			out[key] = *a.Artifacts
		}
	}
	return out
}

// declaredArtifacts returns the part of an archive that the key "artifacts" has saved. a may be nil.
func declaredArtifacts(a *fsm.Artifacts) (declared fsm.Artifacts, ok bool) {
	if a == nil {
		return declared, false
	}

	declared = *a
	declared.Named = slices.DeleteFunc(slices.Clone(a.Named), func(named fsm.NamedArtifact) bool { return named.ID != 0 })
	return declared, len(a.Named) == 0 || len(declared.Named) > 0
}

// namesToUnpack returns the names that a dependent selects from the result of declaredArtifacts. If it wants all, and
// the archive may also hold uploads, the result lists them.
func namesToUnpack(need *fsm.Job, declared fsm.Artifacts, wanted []string) (names []string) {
	if len(wanted) == 0 && need.Spec.RunsActions() {
		for _, named := range declared.Named {
			names = append(names, named.Name)
		}
	}

	for _, name := range wanted {
		if _, saved := declared.Find(name); saved {
			names = append(names, name)
		}
	}
	return names
}
