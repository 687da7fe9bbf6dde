package localrun

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// localApprover decides all manual jobs and steps before the build starts, because a local build has no API through
// which they could be approved later.
type localApprover struct {
	job      string   // the job that the user asked for; empty for all
	approved []string // the names given with --approve
	followUp bool     // the jobs are added to a running build
}

// resolve modifies jobs so that none of them waits for approval.
//
// Asking for a job approves it, and overrides the conditions of that job and of the jobs that it needs. Other manual jobs
// and steps run only if they are approved by name. The rest are skipped, along with everything that needs them to pass.
// Trigger jobs are skipped too.
// resolve returns notes for the user about what it skipped, even if it also returns an error.
func (a localApprover) resolve(jobs []pipeline.Job) (notes []string, err error) {
	if err := a.checkNames(jobs); err != nil {
		return nil, err
	}
	var held []string // the jobs that would await approval on a cluster; a requested job runs without optional ones
	for i := range jobs {
		j := &jobs[i]
		unapproved := j.When.Manual && !a.requested(j) && !a.approves(j.Name) && !a.approves(j.Of)
		if unapproved && a.job == "" && j.Skip == "" && j.When.On != pipeline.OnFailure {
			held = append(held, j.Name)
		}
		switch {
		case j.Workflow != nil: // it is never manual, and its plan has no steps if its condition is false
		case j.GeneratedBy != "": // the user could not ask for it, so its conditions apply
			if unapproved && j.Skip == "" {
				j.Skip = "it " + a.requiresApproval(j.Name)
			}
			j.When.Manual = false
		case unapproved && a.job == "" && j.Skip == "":
			j.Skip = "it requires approval: run it with `narwhal run " + fsm.ShellQuote(j.Name) + "`"
		case unapproved && a.job != "":
			j.Skip = "it " + a.requiresApproval(j.Name)
			notes = append(notes, "skipping job "+j.Name+", which "+a.requiresApproval(j.Name))
		case a.job != "" || j.When.Manual:
			j.When.Manual = false
			if a.job != "" {
				j.Skip = ""
			}
		}
	}
	steps, incomplete := a.resolveSteps(jobs)
	a.skipDependents(jobs, held, incomplete)
	for _, step := range steps {
		notes = append(notes, "skipping step "+step+", which "+a.requiresApproval(step))
	}
	notes = append(notes, skipTriggers(jobs)...)
	return notes, a.checkRunnable(jobs)
}

// skipTriggers skips the jobs that start other builds, and returns a note for each.
func skipTriggers(jobs []pipeline.Job) (notes []string) {
	for i := range jobs {
		j := &jobs[i]
		if j.Trigger == nil || j.Skip != "" {
			continue
		}
		target := j.Trigger.String()
		if j.Deferred != nil { // its ref and inputs may depend on outputs
			target = j.Trigger.Repo
		}
		j.Skip = "narwhal run does not start builds of other repositories"
		notes = append(notes, fmt.Sprintf("job %s is skipped; on a cluster, it triggers %s", j.Name, target))
	}
	return notes
}

func (a localApprover) requested(j *pipeline.Job) bool {
	return a.job != "" && (j.Name == a.job || j.Of == a.job)
}

func (a localApprover) approves(name string) bool { return slices.Contains(a.approved, name) }

// resolveSteps resolves the manual steps of all jobs. It returns the names of the unapproved steps, and by job name the
// unapproved step that leaves a job incomplete.
func (a localApprover) resolveSteps(jobs []pipeline.Job) (unapproved []string, incomplete map[string]string) {
	incomplete = make(map[string]string)
	for i := range jobs {
		j := &jobs[i]
		steps, blocker := a.resolveJobSteps(j)
		if j.Skip != "" {
			continue
		}
		for _, step := range steps {
			if !slices.Contains(unapproved, step) {
				unapproved = append(unapproved, step)
			}
		}
		if blocker != "" && !j.AllowFailure {
			incomplete[j.Name] = blocker
		}
	}
	return unapproved, incomplete
}

// skipDependents skips the jobs that need a held or incomplete job to pass, also through an optional dependency that is
// skipped.
func (a localApprover) skipDependents(jobs []pipeline.Job, held []string, incomplete map[string]string) {
	byName := make(map[string]*pipeline.Job, len(jobs))
	for i := range jobs {
		byName[jobs[i].Name] = &jobs[i]
	}
	behind := make(map[string]string) // skipped job → the held or incomplete job that it is or depends on
	for _, name := range held {
		behind[name] = name
	}
	for changed := true; changed; {
		changed = false
		for i := range jobs {
			j := &jobs[i]
			for _, need := range j.Needs {
				blocker, direct := behind[need], incomplete[need] != ""
				if direct {
					blocker = need
				}
				runsAnyway := j.When.On != pipeline.OnSuccess && j.When.Except == 0 // also after a rejection
				if blocker == "" || behind[j.Name] != "" || j.Skip == "" && runsAnyway {
					continue
				}
				behind[j.Name], changed = blocker, true
				inheritsSkip := j.When.On == pipeline.OnSuccess && byName[need].Of == "" && !j.NeedOf(byName[need]).Optional
				switch step := incomplete[blocker]; {
				case j.Skip != "" || !direct && inheritsSkip:
				case step == "":
					j.Skip = fmt.Sprintf("it needs %s, which %s", blocker, a.requiresApproval(blocker))
				default:
					j.Skip = fmt.Sprintf("it needs %s, whose step %s %s", blocker, step, a.requiresApproval(step))
				}
			}
		}
	}
}

// checkRunnable returns an error if the requested job, or a job that it needs to pass, is skipped. The build would
// otherwise pass without running the requested job.
func (a localApprover) checkRunnable(jobs []pipeline.Job) error {
	skipReason, byName := make(map[string]string), make(map[string]*pipeline.Job)
	for i := range jobs {
		byName[jobs[i].Name] = &jobs[i]
	}
	for changed := true; changed; {
		changed = false
		for i := range jobs {
			j := &jobs[i]
			reason := j.Skip
			for _, need := range j.Needs {
				required := j.When.On == pipeline.OnSuccess && !j.NeedOf(byName[need]).Optional
				if reason == "" && skipReason[need] != "" && required {
					reason = fmt.Sprintf("it needs %s: %s", need, skipReason[need])
				}
			}
			if reason != "" && skipReason[j.Name] == "" {
				skipReason[j.Name], changed = reason, true
			}
		}
	}
	for i := range jobs {
		if j := &jobs[i]; a.requested(j) && skipReason[j.Name] != "" {
			return fmt.Errorf("cannot run job %s: %s", j.Name, skipReason[j.Name])
		}
	}
	return nil
}

// checkNames returns an error if an approved name is not that of a manual job or step.
func (a localApprover) checkNames(jobs []pipeline.Job) error {
	addsJobs := func(j pipeline.Job) bool { return j.Deferred != nil || j.Generate != nil }
	if a.followUp || slices.ContainsFunc(jobs, addsJobs) { // the name may belong to another plan
		return nil
	}
	names := manualNames(jobs)
	for _, name := range a.approved {
		switch {
		case slices.Contains(names, name):
		case len(names) == 0:
			return fmt.Errorf("--approve %s: no job or step requires approval", name)
		default:
			return fmt.Errorf("--approve %s: not a manual job or step; valid names: %s", name, strings.Join(names, ", "))
		}
	}
	return nil
}

// manualNames returns the names of the manual jobs, matrices and steps.
func manualNames(jobs []pipeline.Job) []string {
	var names []string
	add := func(name string) {
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, j := range jobs {
		if j.When.Manual {
			add(j.Of)
			add(j.Name)
		}
		for _, s := range j.Steps {
			if s.When.Manual {
				add(s.Name)
			}
		}
	}
	return names
}

// resolveJobSteps skips a job's unapproved steps and the steps that need them. It follows the rules for a rejected step,
// except that nothing counts as failed. It returns the unapproved steps, and the first one that leaves the job
// incomplete, if any.
func (a localApprover) resolveJobSteps(j *pipeline.Job) (unapproved []string, blocker string) {
	j.Steps = slices.Clone(j.Steps)
	blockedBy := make([]string, len(j.Steps)) // for each step, the unapproved step that it is or depends on
	for i := range j.Steps {
		s := &j.Steps[i]
		manual := s.When.Manual
		s.When.Manual = false
		blockedBy[i] = inheritedBlocker(j.Steps, blockedBy, i)
		switch {
		case s.Skip != "":
		case blockedBy[i] != "" && s.When.On == pipeline.OnSuccess:
			s.Skip = fmt.Sprintf("it needs %s, which %s", blockedBy[i], a.requiresApproval(blockedBy[i]))
		case manual && !a.approves(s.Name):
			s.Skip = "it " + a.requiresApproval(s.Name)
			unapproved = append(unapproved, s.Name)
			// A step that runs only on failure, or that may fail, blocks nothing.
			if blockedBy[i] == "" && s.When.On != pipeline.OnFailure && !s.AllowFailure {
				blockedBy[i] = s.Name
			}
		}
		if blocker == "" {
			blocker = blockedBy[i]
		}
	}
	return unapproved, blocker
}

// inheritedBlocker returns the first unapproved step that step i depends on, or "".
func inheritedBlocker(steps []pipeline.Step, blockedBy []string, i int) string {
	for k := range i {
		if blockedBy[k] != "" && (!steps[i].Parallel || slices.Contains(steps[i].Needs, k)) {
			return blockedBy[k]
		}
	}
	return ""
}

// requiresApproval returns the end of a sentence about an unapproved job or step, with the command that approves it.
func (a localApprover) requiresApproval(name string) string {
	command := "narwhal run "
	if a.job != "" {
		command += fsm.ShellQuote(a.job) + " "
	}
	return "requires approval: run it with `" + command + "--approve " + fsm.ShellQuote(name) + "`"
}
