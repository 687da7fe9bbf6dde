package workflow

import (
	"regexp"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

var (
	engineAction  = regexp.MustCompile(`(?i)^docker/(bake|build-push|setup-buildx|setup-compose|setup-docker|setup-qemu)-action$`)
	engineCommand = regexp.MustCompile(
		`(?m)^[ \t]*(?:sudo )?(docker(?:-compose| build| buildx| compose| create| exec| load| pull| push| run))\s`)
	// ownEngine matches the settings with which a job names an engine or a builder.
	ownEngine = regexp.MustCompile(`docker\.sock|DOCKER_HOST|BUILDKIT_HOST|"driver":"(remote|kubernetes)"`)
)

// dockerEngine reports the first step of a job that needs a Docker engine. UnsupportedIn omits it: the step may have a
// condition, and it fails by itself when it runs.
func (r *report) dockerEngine(job *Job) {
	for _, step := range job.Steps {
		tool := ""
		if uses, _ := ParseUses(step.Uses); engineAction.MatchString(uses.Repo) { // an invalid one has no Repo
			tool = uses.Repo
		} else if m := engineCommand.FindStringSubmatch(step.Run); m != nil {
			tool = `"` + m[1] + `"`
		}
		if tool == "" {
			continue
		}
		if !namesEngine(job.source.value()) {
			r.errorf(step.Pos, "%s needs a Docker engine, and the jobs of a workflow have none; "+
				"move this work to narwhal.yml, which can build images and use Docker, or %s", tool, keepAtForge)
		}
		return
	}
}

func namesEngine(settings expr.Value) bool {
	text, _ := settings.MarshalJSON() // it cannot fail
	return ownEngine.Match(text)
}
