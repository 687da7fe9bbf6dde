// Package obstacles finds the steps that work on GitHub's virtual machines, but probably fail in narwhal. `narwhal lint`
// and the checklist name them before the first build.
//
// Invariant: it reads only the text of the steps, so its results are warnings, and never keep a job from running.
//
// Start reading at Find. A new kind of obstacle is a function in the list finders.
package obstacles

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/runson"
	"github.com/codepr/narwhal/pipeline"
)

// Job holds a job's steps, and the facts that decide whether they work.
type Job struct {
	Steps []workflow.Step
	// DefaultImage is the system of its image, such as "ubuntu24", if that is one of the default images.
	DefaultImage string
	IDTokens     bool // it has "id-token: write"
	HostEngine   bool // it can use the host's Docker engine, or names an engine of its own
	Privileged   bool // its container is privileged, or has devices
}

// Obstacle is a command or an action that does not work.
type Obstacle struct {
	Step    *workflow.Step `json:"-"`
	Name    string         `json:"name"`    // of the command or the action
	Problem string         `json:"problem"` // completes a sentence that starts with Name, and has the way out
}

// step is a step of a job, in the form in which the finders read it.
type step struct {
	*workflow.Step
	job     *Job
	earlier []workflow.Step
	action  string // OWNER/NAME[/PATH], in lower case
	script  string // has each command on one line
}

// finders return an empty name if the step has no obstacle of their kind.
var finders = []func(step) (name, problem string){
	findSystemService, findKernelChange, findRootPrivilege, findVirtualMachine, findPrivilegedContainer, findServiceContainer,
	findGitHubToken, findMissingTool, findMissingSoftware,
}

// InPlannedJob is Find for a job of a workflow, and the steps that it may run.
func InPlannedJob(job *pipeline.Job, steps []workflow.Step) []Obstacle {
	facts := Job{
		Steps: steps, IDTokens: job.Credentials.WantsIDTokens(),
		HostEngine: job.Workflow.DockerUse().Engine || workflow.NamesEngine(job.Workflow.Program),
	}
	if job.Container == nil {
		facts.DefaultImage = runson.DefaultImageOS(job.Image)
	} else if job.Host != nil {
		facts.Privileged = job.Host.Privileged || len(job.Host.Devices) > 0
	}
	return Find(facts)
}

// Find returns the job's obstacles. It names each one only at its first step.
func Find(job Job) (found []Obstacle) {
	for i := range job.Steps {
		s := step{Step: &job.Steps[i], job: &job, earlier: job.Steps[:i]}
		if isForOtherRunner(s.If) {
			continue
		}

		uses, _ := jobspec.ParseUses(s.Uses) // an invalid one names nothing
		if uses.Repo != "" {
			s.action = strings.ToLower(strings.TrimSuffix(uses.Repo+"/"+uses.Path, "/"))
		}
		s.script = strings.ReplaceAll(s.Run, "\\\n", " ")

		for _, find := range finders {
			name, problem := find(s)
			if name != "" && !slices.ContainsFunc(found, func(o Obstacle) bool { return o.Name == name }) {
				found = append(found, Obstacle{s.Step, name, problem})
			}
		}
	}
	return found
}

// otherRunner matches the part of a condition that selects Windows, macOS or GitHub's own runners.
var otherRunner = lazyregexp.New(`(?i)(==|,) *'(windows|macos|github-hosted)|!= *'(linux|self-hosted)'`)

// isForOtherRunner reports whether a step's condition seems to exclude narwhal.
func isForOtherRunner(condition string) bool {
	excludes := func(alternative string) bool {
		isNegated := strings.Contains(strings.ReplaceAll(alternative, "!=", ""), "!")
		return otherRunner.MatchString(alternative) && !isNegated
	}

	alternatives := strings.Split(condition, "||")
	return len(slices.DeleteFunc(alternatives, excludes)) == 0
}
