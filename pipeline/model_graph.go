package pipeline

import (
	"cmp"
	"time"
)

// Need holds the options of one dependency. The zero value requires the dependency to pass, and receives all its
// artifacts.
type Need struct {
	// Optional lets the job run if the dependency was skipped.
	Optional bool `json:"optional,omitempty"`
	// Artifacts names the artifacts to receive. If it is empty, the job receives all of them, unless NoArtifacts is set.
	Artifacts   []string `json:"artifacts,omitempty"`
	NoArtifacts bool     `json:"no_artifacts,omitempty"`
}

// DeclaredName returns the job's key in the file. All jobs of a matrix or parallel job share it.
func (j *Job) DeclaredName() string { return cmp.Or(j.Of, j.Name) }

// NeedOf returns the options of j's dependency on another job.
func (j *Job) NeedOf(dependency *Job) Need {
	if dependency != nil && dependency.GeneratedBy != "" && dependency.GeneratedBy != j.GeneratedBy {
		return j.needOfGenerated(dependency)
	}
	if len(j.NeedOptions) == 0 || dependency == nil {
		return Need{}
	}
	return j.NeedOptions[dependency.DeclaredName()]
}

// Shard identifies one of the jobs that "parallel" creates.
type Shard struct {
	Index int `json:"index"` // from 1 to Total
	Total int `json:"total"`
}

// MaxParallel is the largest Shard.Total.
const MaxParallel = maxJobs

// The variables of a parallel job.
const (
	ParallelIndexVariable = "NARWHAL_PARALLEL_INDEX"
	ParallelTotalVariable = "NARWHAL_PARALLEL_TOTAL"
	// DurationsVariable holds the path of the recorded test durations that `narwhal split` reads.
	DurationsVariable = "NARWHAL_TEST_DURATIONS"
)

// NamedArtifact is a set of files that other jobs and users can select by name.
type NamedArtifact struct {
	Name     string        `json:"name"`
	Paths    []string      `json:"paths,omitempty"`   // globs, relative to the workspace
	Exclude  []string      `json:"exclude,omitempty"` // globs
	When     RunOn         `json:"when,omitempty"`
	ExpireIn time.Duration `json:"expire_in,omitempty"` // zero means the cluster's default
}

// Trigger describes the build of another repository that a job starts instead of running steps.
type Trigger struct {
	Repo   string            `json:"repo"`
	Ref    string            `json:"ref,omitempty"` // a branch or tag; empty means the default branch
	Inputs map[string]string `json:"inputs,omitempty"`
	// Wait makes the job end with the result of the build. Otherwise it passes when the build is created.
	Wait bool `json:"wait,omitempty"`
}
