package gitlab

// A dotenv report passes variables to later jobs. Their names are not known before the job runs, so they cannot be
// outputs. The file becomes an artifact instead, and the jobs that receive it append it to $NARWHAL_ENV.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// dotenvDir holds one file for each job, because several jobs can give their reports the same name.
const dotenvDir = ".narwhal-dotenv"

// saveDotenv adds a step that copies the job's dotenv reports, and adds the copy to its artifact.
func (j *job) saveDotenv(n *source.Node, a *draft.Artifact) {
	var files draft.Text
	for _, name := range j.paths(n) {
		files += " " + name.DoubleQuoted()
	}
	if files == "" {
		return
	}
	if n.Mentions("*") || a.When == "on_failure" {
		j.Problem(n.At(), `a dotenv report cannot have a wildcard or "when: on_failure"`,
			"write the values to $NARWHAL_OUTPUT, and read them as ${needs.JOB.outputs.NAME}")
	}
	step := j.out.AddStep("save dotenv")
	step.Commands = []draft.Text{
		"mkdir -p " + dotenvDir,
		"for f in" + files + `; do if [ -f "$f" ]; then cat "$f"; echo; fi; done >"` + dotenvDir + `/$NARWHAL_JOB"`,
	}
	if a.When == "always" {
		step.When = draft.Always()
	}
	a.Paths, j.savesDotenv = append(a.Paths, dotenvDir), true
	j.Note(n.At(), "the dotenv report becomes an artifact; its variables reach only the commands of later jobs")
}

// loadDotenv adds a first step that sets the variables of the dotenv reports that the job receives.
func (j *job) loadDotenv() {
	if j.loadsDotenv || j.out.Trigger != nil {
		return
	}
	j.loadsDotenv = true
	others := slices.Clone(j.out.Steps)
	step := j.out.AddStep("load dotenv")
	step.Commands = []draft.Text{
		"if [ -d " + dotenvDir + " ]; then cat " + dotenvDir + `/* >>"$NARWHAL_ENV"; rm -r ` + dotenvDir + "; fi",
	}
	j.out.Steps = append([]*draft.Step{step}, others...)
}

// hasKey reports whether a map in n has a key.
func hasKey(n *source.Node, key string) bool {
	return n.Key == key || slices.ContainsFunc(n.Items, func(item *source.Node) bool { return hasKey(item, key) })
}

// setByDotenv reports whether a command appears to write a variable to a dotenv report.
func (c *converter) setByDotenv(name string) bool { return c.hasDotenv && c.root.Mentions(name+"=") }

// afterDotenv returns a scope without the file's defaults for the variables that a dotenv report may set.
func (s *scope) afterDotenv() *scope {
	if !s.hasDotenv {
		return s
	}

	loaded := *s
	loaded.expanded = map[string]draft.Text{}
	for _, n := range s.variables {
		if s.setByDotenv(n.Key) {
			loaded.expanded[n.Key] = draft.Ref(external + n.Key)
		}
	}
	return &loaded
}

// mayNeedDotenv reports whether a scalar has a variable that a dotenv report may set. value is the expanded scalar.
func (c *converter) mayNeedDotenv(n *source.Node, value draft.Text) bool {
	for _, name := range source.Variables(n.Text()) {
		if !isPredefined(name) && c.setByDotenv(name) {
			return true
		}
	}
	isUndefined := func(ref string) bool { return strings.HasPrefix(ref, external) }
	return c.hasDotenv && slices.ContainsFunc(value.Refs(), isUndefined)
}
