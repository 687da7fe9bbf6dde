// Package preview describes plans for events that have not happened. It derives example events from the files of a
// commit, and defines the request with which a node plans them.
//
// Invariant: a preview adds no build and runs no step. If an example cannot decide a job's condition, the plan has the
// job.
//
// Start reading at Request, and then at OfWorkflow.
package preview

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/obstacles"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Request asks a node for the plans of Builds. If there are none, it asks for the commit's files.
type Request struct {
	// Work is that of a plan job for a push of the default branch. All Builds have its SHA.
	Work   link.Work   `json:"work"`
	ID     fsm.BuildID `json:"id"` // of each build
	Builds []Build     `json:"builds,omitempty"`
}

// Build is the build of an Example, limited to the files that have asked for it.
type Build struct {
	Work      link.Work `json:"work"`
	Pipeline  bool      `json:"pipeline,omitempty"`
	Workflows []string  `json:"workflows,omitempty"`
}

// Response has either Files, or a Plan for each Build.
type Response struct {
	Files []File `json:"files,omitempty"`
	Plans []Plan `json:"plans,omitempty"`
}

// File is a workflow, or the pipeline with its includes.
type File struct {
	Path       string    `json:"path"`
	IsPipeline bool      `json:"is_pipeline,omitempty"`
	Errors     []string  `json:"errors,omitempty"`
	Examples   []Example `json:"examples,omitempty"`
	// Unsupported says for each event that starts no build why that is so.
	Unsupported []string `json:"unsupported,omitempty"`
	Uses        []Use    `json:"uses,omitempty"`
}

// Plan is the result for one Build. The jobs of its workflows are never placeholders.
type Plan struct {
	Jobs   []pipeline.Job `json:"jobs,omitempty"`
	Errors []string       `json:"errors,omitempty"` // each would fail the plan job
	Notes  Notes          `json:"notes,omitempty"`
}

// Notes holds the facts about the jobs of workflows that a build does not need, by the job's name.
type Notes map[string]*Note

// Of returns the note of a job, and adds it if necessary.
func (n Notes) Of(job string) *Note {
	if n[job] == nil {
		n[job] = new(Note)
	}
	return n[job]
}

// Note describes one job.
type Note struct {
	// Conditional is true if the job runs only with certain outputs, inputs or details of the event.
	Conditional bool     `json:"conditional,omitempty"`
	RunsOn      []string `json:"runs_on,omitempty"`
	Variables   []string `json:"variables,omitempty"` // the unset ones that it reads
	// TitlePrefix is the known start of the job's title. It is nil if all of the title is known.
	TitlePrefix *string `json:"title_prefix,omitempty"`
	// UnknownEnvironment is true if the name of its environment differs between builds. The planned job then has none.
	UnknownEnvironment bool `json:"unknown_environment,omitempty"`
	// Obstacles includes those in its composite actions.
	Obstacles []obstacles.Obstacle `json:"obstacles,omitempty"`
}
