package supervise

import (
	"cmp"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/script"
)

// title returns the masked summary of an unnamed step's commands. It is empty if the step has a name.
func (r *run) title(i int) string {
	step := &r.task.Steps[i]
	if !script.Unnamed(i, step.Name) {
		return ""
	}
	if step.Build != nil {
		return script.Summary(r.mask.String(step.Build.Title))
	}
	if source := step.Runtime.Source(); source != "" {
		return script.Summary(r.mask.String(source))
	}
	if step.Plugin != nil {
		return script.Summary(r.mask.String(step.Plugin.Image))
	}
	return script.Summary(r.mask.String(strings.Join(step.Command, "\n")))
}

// label returns how messages refer to a step: by its name, or by its quoted command if it has none.
func (r *run) label(i int) string {
	if title := r.title(i); title != "" {
		return `"` + title + `"`
	}
	return r.task.Steps[i].Name
}

// logStepStart logs the start of a step. For an unnamed step it includes the default name, because "needs" and
// approvals refer to that name.
func (r *run) logStepStart(i int) {
	name, label := r.task.Steps[i].Name, r.label(i)
	if label == name {
		r.log.Printf("step %s (%d of %d)", name, i+1, len(r.task.Steps))
		return
	}
	r.log.Printf("step %s (%s, %d of %d)", label, name, i+1, len(r.task.Steps))
}

// describe returns the message for a step that did not pass. If a command failed, the message names it.
func (r *run) describe(i int, res exitResult) string {
	name := r.task.Steps[i].Name
	prefix := "step " + name + ": "
	if script.Unnamed(i, name) {
		prefix = ""
	}
	if source := r.task.Steps[i].Runtime.Source(); source != "" && res.status == fsm.Failed {
		return prefix + res.message // it names the script or the action
	}
	return cmp.Or(r.describeCommand(prefix, res), "step "+r.label(i)+": "+res.message)
}

// describeCommand returns prefix and a message that names the command that failed, or "" if none did.
func (r *run) describeCommand(prefix string, res exitResult) string {
	command := script.Describe(r.mask.String(res.command))
	if command == "" || res.status != fsm.Failed {
		return ""
	}
	switch code, exited := strings.CutPrefix(res.message, exitMessage); {
	case exited:
		return prefix + command + " exited with code " + code
	case strings.HasPrefix(res.message, signalMessage):
		return prefix + command + " was " + res.message
	case prefix == "":
		return command + ": " + res.message
	default:
		return prefix + res.message + " (command: " + command + ")"
	}
}

// newResult returns the initial result of a step. Only the supervisor can mask a job's secrets, so the results of a
// job with secrets carry the titles of its unnamed steps.
func (r *run) newResult(i int) fsm.StepResult {
	result := fsm.StepResult{Name: r.task.Steps[i].Name, Status: fsm.Skipped}
	if r.hasSecrets {
		result.Title = r.title(i)
	}
	return result
}
