package fsm

// This file adds warnings to a build while it runs. A warning of a plan has a position in a file. A warning of a job has
// none, and starts with the job's name.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// Limits on the warnings that are added to a running build. Every voter keeps them in memory.
const (
	maxPlanWarnings = 20 // including those of the first plan
	maxJobWarnings  = 10
	maxWarningBytes = 512 // of a job's warning
)

var omittedWarnings = pipeline.Error{Message: "more warnings are omitted; see the logs of the jobs"}

// addWarnings adds the warnings that a build does not have yet, as far as it has room for them.
func (tx *txn) addWarnings(b *Build, warnings pipeline.Errors) {
	for _, w := range warnings {
		count, limit := len(b.Warnings), maxPlanWarnings
		if tx.version >= stateversion.Outcomes { // neither kind can displace the other
			count -= countJobWarnings(b.Warnings)
			if w.File == "" {
				count, limit = len(b.Warnings)-count, maxJobWarnings+1
			}
			if w.File == "" && count == maxJobWarnings && !slices.Contains(b.Warnings, w) {
				w = omittedWarnings
			}
		}
		if count < limit && !slices.Contains(b.Warnings, w) {
			b.Warnings = append(slices.Clip(b.Warnings), w)
		}
	}
}

func countJobWarnings(warnings pipeline.Errors) (n int) {
	for _, w := range warnings {
		if w.File == "" {
			n++
		}
	}
	return n
}

// recordJobWarnings stores the warnings of a job that is about to end. They replace those of the job's earlier runs.
func (tx *txn) recordJobWarnings(j *Job, o *Outcome) {
	if tx.version < stateversion.Outcomes {
		return
	}
	prefix := "job " + j.Name + ": "
	var warnings pipeline.Errors
	for _, w := range limitWarnings(slices.Concat(o.Warnings, tx.missingArtifacts(j, o), tx.differentTestLists(j, o))) {
		warnings = append(warnings, pipeline.Error{Message: prefix + w.Message})
	}
	isOwn := func(w pipeline.Error) bool { return w.File == "" && strings.HasPrefix(w.Message, prefix) }
	b := *tx.buildOf(j)
	if len(warnings) == 0 && !slices.ContainsFunc(b.Warnings, isOwn) {
		return
	}
	b.Warnings = slices.DeleteFunc(slices.Clone(b.Warnings), isOwn)
	if countJobWarnings(b.Warnings) <= maxJobWarnings { // there is room again
		b.Warnings = slices.DeleteFunc(b.Warnings, func(w pipeline.Error) bool { return w == omittedWarnings })
	}
	tx.addWarnings(&b, warnings)
	tx.putBuild(&b)
}

// limitWarnings returns the messages of a job's first warnings, truncated. The job's own code may have written them.
func limitWarnings(all pipeline.Errors) (kept pipeline.Errors) {
	for _, w := range all[:min(len(all), maxJobWarnings+1)] {
		if len(w.Message) > maxWarningBytes {
			w.Message = strings.ToValidUTF8(w.Message[:maxWarningBytes], "") + "…"
		}
		kept = append(kept, pipeline.Error{Message: w.Message})
	}
	return kept
}

func warningf(format string, args ...any) pipeline.Error {
	return pipeline.Error{Message: fmt.Sprintf(format, args...)}
}

// missingArtifacts returns a warning for each artifact that j expected from a dependency and ran without.
func (tx *txn) missingArtifacts(j *Job, o *Outcome) (warnings pipeline.Errors) {
	if j.IsTrigger() || o.Status != Passed && o.Status != Failed {
		return nil
	}
	selected, declared := make(map[string]bool), make(map[string]bool)
	for _, seq := range j.Needs {
		need, ok := tx.jobs.Get(JobID{Build: j.ID.Build, Seq: seq}.key())
		if !ok || need.Kind != KindRun {
			continue
		}
		options := j.Spec.NeedOf(need.Spec)
		for _, name := range options.Artifacts {
			selected[name] = selected[name] || need.CountsAsPassed()
		}
		for _, artifact := range declaredArtifacts(need.Spec.Artifacts) {
			declared[artifact.Name] = true
			if j.expectsArtifact(need, options, artifact) && !need.savedArtifact(artifact.Name) {
				warnings = append(warnings, unsavedArtifactWarning(need, artifact))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(selected)) {
		if selected[name] && !declared[name] { // lint cannot check the names of jobs that are added to the build
			warnings = append(warnings, warningf(
				`ran without the artifact %s, which no dependency declares; correct the name in "needs"`, name))
		}
	}
	return warnings
}

// declaredArtifacts returns the named artifacts, or else the unnamed one. a may be nil.
func declaredArtifacts(a *pipeline.Artifacts) []pipeline.NamedArtifact {
	switch {
	case a == nil:
		return nil
	case len(a.Paths) > 0:
		return []pipeline.NamedArtifact{{When: a.When}}
	}
	return a.Named
}

// expectsArtifact reports whether the absence of a dependency's artifact needs a warning on j. It does not if the
// dependency was skipped or has failed the build. A passed dependency warns about its own paths that match nothing.
func (j *Job) expectsArtifact(need *Job, options pipeline.Need, artifact pipeline.NamedArtifact) bool {
	afterFailure := artifact.When == pipeline.OnFailure
	switch {
	case !need.CountsAsPassed() || options.NoArtifacts:
		return false
	case len(options.Artifacts) == 0:
		return need.Allowed() && !afterFailure
	}
	handlesFailure := afterFailure && (j.Spec.When.On != pipeline.OnSuccess || need.Spec.AllowFailure)
	return slices.Contains(options.Artifacts, artifact.Name) && !handlesFailure
}

// savedArtifact reports whether the job's last attempt saved files under a name, or any files if name is empty.
func (j *Job) savedArtifact(name string) bool {
	a, _ := j.Current()
	if a.Artifacts == nil {
		return false
	}
	_, found := a.Artifacts.Find(name)
	return found || name == ""
}

func unsavedArtifactWarning(need *Job, artifact pipeline.NamedArtifact) pipeline.Error {
	what, fix := "the artifacts", `correct the "paths"`
	if artifact.Name != "" {
		what = "the artifact " + artifact.Name
	}
	switch {
	case need.Status == Errored:
		fix = "retry that job"
	case artifact.When != pipeline.Always && (artifact.When == pipeline.OnFailure) == (need.Status == Passed):
		fix = `to save files after any result, set "artifacts.when" to "always"`
	}
	return warningf("ran without %s of job %s, which %s and saved no such files; %s", what, need.Name, need.Status, fix)
}

// differentTestLists returns a warning if j and another copy of its parallel job have divided different lists of tests.
func (tx *txn) differentTestLists(j *Job, o *Outcome) pipeline.Errors {
	if j.Spec.Shard.Total == 0 || o.TestList == "" || o.Status != Passed {
		return nil
	}
	j.TestList = o.TestList
	for _, other := range collect(&tx.jobs, j.ID.Build.key()) {
		isCopy := other.ID != j.ID && other.siblingOf(j) && maps.Equal(other.Spec.Matrix, j.Spec.Matrix)
		if isCopy && other.Status == Passed && other.TestList != "" && other.TestList != j.TestList {
			return pipeline.Errors{warningf("`narwhal split` got other names than in job %s, so some tests may not have run; "+
				"pass the same names in every copy", other.Name)}
		}
	}
	return nil
}
