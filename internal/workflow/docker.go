package workflow

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// DockerScheme starts the name of an image in "uses" and in an action's "image".
const DockerScheme = "docker://"

// DockerfileNames lists the files that make a directory without action.yml an action.
var DockerfileNames = []string{"Dockerfile", "dockerfile"}

// DockerAction returns the action that has only an image, or the name of a Dockerfile.
func DockerAction(image string) *Action { return &Action{Using: "docker", Image: image} }

// RegistryImage returns the image of a Docker action. ok is false if it has a Dockerfile instead.
func (a *Action) RegistryImage() (image string, ok bool) {
	return strings.CutPrefix(a.Image, DockerScheme)
}

// CommandStart matches a line of a script up to the name of one of its commands, outside quotes and comments.
const CommandStart = `(?m)^(?:(?:[^#"'\n]|"[^"\n]*"|'[^'\n]*')*(?:[;&|(]|"[^"\n]*\$\())?` +
	`[ \t]*(?:(?:!|do|else|if|sudo|then|time|until|while|\w+=\S*) +)*`

var (
	engineAction = lazyregexp.New(
		`(?i)^docker/(bake|build-push|setup-buildx|setup-compose|setup-docker|setup-qemu)-action$`)
	dockerCommand = lazyregexp.New(CommandStart + `(docker(?:-compose)? +(?:buildx +)?[a-z-]+)`)
	// clientCommand matches the commands that need no engine.
	clientCommand = lazyregexp.New(`^docker +(login|logout|manifest|context|--version|buildx +imagetools)$`)
	// ownEngine matches the JSON of the settings with which a job names an engine or a builder.
	ownEngine = lazyregexp.New(`(\W|\\[nt])(DOCKER|BUILDKIT)_HOST(":"[^"]|=[^ "])|"driver":"(remote|kubernetes|cloud)"`)
	// setsNothing matches the JSON of a script's comment lines, and of the end of NAME=$NAME, which scripts print.
	setsNothing = lazyregexp.New(
		`(\\n|:") *#([^\\"]|\\[^n])*|_HOST=(\\")?\$((DOCKER|BUILDKIT)_HOST\b|\{(DOCKER|BUILDKIT)_HOST\})`)
)

// EngineCommand returns the first command of a script that needs a Docker engine, such as "docker run", or "".
func EngineCommand(script string) string {
	if !strings.Contains(script, "docker") {
		return ""
	}
	for _, m := range dockerCommand.FindAllStringSubmatch(script, -1) {
		if !clientCommand.MatchString(m[1]) {
			return m[1]
		}
	}
	return ""
}

// EngineUse returns the action or the command with which a step uses a Docker engine at GitHub, or "".
func (s *Step) EngineUse() string {
	if uses, _ := jobspec.ParseUses(s.Uses); engineAction.MatchString(uses.Repo) { // an invalid one has no Repo
		return uses.Repo
	}
	return EngineCommand(s.Run)
}

// NamesEngine reports whether the JSON of a job's settings or steps names a Docker engine or a builder of its own.
// Reading or unsetting DOCKER_HOST does not count.
func NamesEngine(settings string) bool {
	return ownEngine.MatchString(setsNothing.ReplaceAllString(settings, " "))
}

// NeedsPrivateEngine reports whether a step of narwhal.yml has a "command" that needs an engine, and has no other.
func NeedsPrivateEngine(job *pipeline.Job, step *pipeline.Step) bool {
	host := cmp.Or(step.Host, job.Host, new(pipeline.HostAccess))
	if step.Skip != "" || host.Docker || host.Privileged || EngineCommand(strings.Join(step.Command, "\n")) == "" {
		return false
	}

	settings, _ := json.Marshal(job) // it cannot fail
	return !NamesEngine(string(settings))
}

// HasEngine reports whether a job of the workflow names an engine, or mounts the socket of one.
func (w *Workflow) HasEngine(job *Job) bool {
	env, _ := w.Env.MarshalJSON() // it cannot fail
	all, _ := job.source.value().MarshalJSON()
	container, _ := job.Container.MarshalJSON()
	return NamesEngine(string(env)+string(all)) || strings.Contains(string(container), "docker.sock")
}
