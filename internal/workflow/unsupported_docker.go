package workflow

import (
	"regexp"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

// commandStart matches a line of a script up to the name of one of its commands, outside quotes and comments.
const commandStart = `(?m)^(?:(?:[^#"'\n]|"[^"\n]*"|'[^'\n]*')*[;&|(])?` +
	`[ \t]*(?:(?:!|do|else|if|sudo|then|time|until|while|\w+=\S*) +)*`

var (
	engineAction  = regexp.MustCompile(`(?i)^docker/(bake|build-push|setup-buildx|setup-compose|setup-docker|setup-qemu)-action$`)
	engineCommand = regexp.MustCompile(commandStart + `(docker(?:-compose| (?:container |image )?` +
		`(?:build|buildx|compose|create|exec|load|pull|push|run)))\s`)
	// ownEngine matches the settings with which a job names an engine or a builder.
	ownEngine = regexp.MustCompile(`docker\.sock|DOCKER_HOST|BUILDKIT_HOST|"driver":"(remote|kubernetes)"`)
)

// EngineStep returns an error for the first of a file's steps that needs a Docker engine. Only `narwhal lint` reports
// it: the step may have a condition, and it fails by itself when it runs.
func EngineStep(path string, steps []Step) pipeline.Errors {
	r := &report{path: path}
	for _, step := range steps {
		tool := ""
		if uses, _ := ParseUses(step.Uses); engineAction.MatchString(uses.Repo) { // an invalid one has no Repo
			tool = uses.Repo
		} else if m := engineCommand.FindStringSubmatch(step.Run); m != nil {
			tool = `"` + m[1] + `"`
		}
		if tool != "" {
			r.errorf(step.Pos, "%s needs a Docker engine, and the jobs of a workflow have none; "+
				"move this work to narwhal.yml, which can build images and use Docker, or %s", tool, keepAtForge)
			break
		}
	}
	return r.errs
}

// HasEngine reports whether a job of the workflow names a Docker engine or a builder of its own.
func (w *Workflow) HasEngine(job *Job) bool {
	return namesEngine(w.Env) || namesEngine(job.source.value())
}

func namesEngine(settings expr.Value) bool {
	text, _ := settings.MarshalJSON() // it cannot fail
	return ownEngine.Match(text)
}
