package checklist

// This file says what each file runs, and reports the errors of the plans.

import (
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/preview"
)

// offersWorkflows reports whether the repository has only workflows, and nobody has decided about them yet.
func (c *checker) offersWorkflows() bool {
	setting, isSet := c.state.Setting(c.head.Repo, settings.Workflows)
	isDecided := c.state.RunsWorkflows(c.head.Repo) || isSet && setting.Repo == c.head.Repo
	return !isDecided && len(c.files) > 0 && !c.files[0].IsPipeline
}

// whyOff returns the setting that keeps a file from running, or "".
func (c *checker) whyOff(f preview.File) string {
	switch {
	case f.IsPipeline:
		return ""
	case !c.state.RunsWorkflows(c.head.Repo) && !c.offersWorkflows():
		return "the setting workflows is off"
	}
	return strings.TrimPrefix(settings.For(c.state, c.head.Repo).SkippedWorkflows().Reason(f.Path), f.Path+": ")
}

// checkStart adds the commands that let builds start. They come last, so that no build precedes the others.
func (c *checker) checkStart() {
	add := func(name, message string) {
		command := shellCommand("narwhal", "repo", "set", c.head.Repo, "--"+name)
		c.add(item{kind: kindSetting, name: name, message: message, command: command})
	}

	if c.offersWorkflows() {
		add(settings.Workflows, "the workflows are off; those that the forge also runs will then run twice")
	}
	if !c.state.RepoEnabled(c.head.Repo) {
		add(settings.Enabled, "the repository starts no builds until you enable it")
	}
}

func (c *checker) checkFiles() {
	if len(c.files) == 0 {
		const message = "the commit has no pipeline file and no workflow; create one with `narwhal init`"
		c.add(item{kind: kindFile, name: "narwhal.yml", message: message, isWarning: true})
	}

	for _, f := range c.files {
		if len(f.Errors) > 0 && c.whyOff(f) == "" {
			c.addErrors(f.Errors, false)
			c.list.Ready = false
		}
	}
	for _, b := range c.builds {
		c.addErrors(b.plan.Errors, !b.isFirst) // another example may lack a fact that the real event has
		c.list.Ready = c.list.Ready && !(b.isFirst && len(b.plan.Errors) > 0)
	}

	for _, j := range c.jobs() {
		if failure := j.failure(); failure != "" && !forbiddenAction.MatchString(failure) {
			c.add(fileError(failure, j.Spec.AllowErrors), j)
		}
	}
}

// failure returns the reason why the planner has failed the job, or "".
func (j job) failure() string {
	if spec := j.Spec.StepRuntime(); spec != nil {
		return spec.Failure
	}
	return ""
}

var (
	errorPosition   = lazyregexp.New(`^(\S+:\d+(?::\d+)?): (.*)`)
	unknownVariable = lazyregexp.New(`unknown variable \$\{(\w+)\}`)
)

func fileError(message string, isWarning bool) item {
	it := item{kind: kindFile, name: "plan", message: message, isWarning: isWarning}
	if m := errorPosition.FindStringSubmatch(message); m != nil {
		it.name, it.message = m[1], m[2]
	}
	return it
}

func (c *checker) addErrors(messages []string, isWarning bool) {
	for _, message := range messages {
		if m := unknownVariable.FindStringSubmatch(message); m != nil {
			c.add(c.variableItem(m[1], "the pipeline cannot be checked without it, so check again afterwards: "+message))
		} else {
			c.add(fileError(message, isWarning))
		}
	}
}

// checkUnreachedJobs names the jobs that every example skips, because nothing is known about them.
func (c *checker) checkUnreachedJobs() {
	key := func(j job) string {
		if w := j.Spec.Workflow; w != nil {
			return j.Spec.Pipeline + "/" + w.Key
		}
		return j.Spec.DeclaredName()
	}

	reached := make(map[string]bool)
	for _, j := range c.allJobs() {
		for name := key(j); name != "." && (j.runs || j.Cause == fsm.CauseNotRunHere); name = path.Dir(name) {
			reached[name] = true // also the job that calls it
		}
	}

	for _, j := range c.allJobs() {
		if !reached[key(j)] {
			message := "it is not checked, because each event that was tried skips it: " + j.Message
			c.add(item{kind: kindJob, name: key(j), message: message, isWarning: true})
		}
	}
}

// describeFiles omits the files that have nothing to show, such as reusable workflows.
func (c *checker) describeFiles() []api.ChecklistFile {
	files := make([]api.ChecklistFile, len(c.files))
	byPath := make(map[string]*api.ChecklistFile)
	for i, f := range c.files {
		files[i] = api.ChecklistFile{Path: line(f.Path), NotRun: f.Unsupported}
		if reason := c.whyOff(f); reason != "" {
			files[i].NotRun = []string{reason}
		}
		byPath[f.Path] = &files[i]
	}

	for _, j := range c.allJobs() {
		if w := j.Spec.Workflow; w != nil {
			c.describeJob(j, byPath[w.File])
		} else {
			c.describeJob(j, &files[0])
		}
	}
	return slices.DeleteFunc(files, func(f api.ChecklistFile) bool { return len(f.Jobs)+len(f.NotRun) == 0 })
}

func (c *checker) describeJob(j job, f *api.ChecklistFile) {
	if j.Cause == fsm.CauseNotRunHere && !j.runs {
		reason := "once you add its rule from this checklist to the setting runs-on"
		if c.notRun[j.Name] {
			reason = j.Message
		}
		f.NotRun = appendNew(f.NotRun, line("job "+j.Name+": "+reason))
	}
	if !j.runs || j.failure() != "" {
		return
	}

	f.Jobs = appendNew(f.Jobs, line(j.Name))
	f.Events = appendNew(f.Events, line(j.build.Name))
	if spec := j.Spec.StepRuntime(); spec != nil {
		for _, name := range slices.Concat(spec.SkippedActions, spec.MissingActions) {
			action, _ := workflow.HostedInJob(&workflow.Step{Uses: name + "@v1"}, spec.SkippedActions)
			f.NotRun = appendNew(f.NotRun, line("a step of "+j.Name+": "+action.Reason()))
		}
	}
}
