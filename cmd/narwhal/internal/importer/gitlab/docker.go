package gitlab

import (
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// These expressions match the results of dockerCommands.
var (
	mountsFiles     = lazyregexp.New(`^docker (run|create)\b.* (-v|--volume|--mount)\b`)
	startsContainer = lazyregexp.New(
		` (run|up)\b.* (-[it]*d[it]*|--detach|--wait)\b| (start|restart|stack deploy|service (create|update))\b`)
	stopsContainer = lazyregexp.New(`^docker([- ]compose( .*)? (down|stop|rm|kill)|( container)? (stop|rm|kill))\b`)
)

// provideDocker gives a job that runs the Docker client an engine, if it has no service for that.
func (j *job) provideDocker(script string) {
	commands := dockerCommands(script)
	isEngine := func(s draft.Service) bool { return draft.IsDockerEngine(s.Image) }
	hasService := slices.ContainsFunc(j.out.Services, isEngine)
	switch {
	case hasService && slices.ContainsFunc(commands, mountsFiles.MatchString):
		j.Problem(j.out.Pos,
			"the job mounts files into a container, but the Docker service does not have the workspace",
			`replace the service and DOCKER_HOST with "docker: true"`)
	case hasService || j.definition("DOCKER_HOST") != nil || commands == nil:
	case j.onHost:
		j.checkHostContainers(commands)
	case leavesContainers(commands):
		if runner := j.runner(); runner != "" {
			j.foundShellRunners = append(j.foundShellRunners, runner)
		}
		j.Problem(j.out.Pos,
			"the job leaves containers running on its runner's host, but narwhal removes a job's containers",
			`deploy over SSH, or select a node that has --executor process with "labels"`)
	default:
		j.out.Docker = true
		j.Note(j.out.Pos, "a job that runs docker without a Docker service gets the node's socket; "+
			"narwhal removes its containers when it ends")
		if j.out.Image == "" {
			j.out.Image = "docker:cli"
			j.Note(j.out.Pos,
				`a job without "image" that runs docker uses docker:cli; add its other tools to "dependencies"`)
		}
	}
}

// leavesContainers reports whether a command starts a container in the background, and no later command stops one.
func leavesContainers(commands []string) (running bool) {
	for _, command := range commands {
		running = startsContainer.MatchString(command) || running && !stopsContainer.MatchString(command)
	}
	return running
}

// dockerCommands returns the calls of the Docker client in a script, each on one line.
func dockerCommands(script string) []string {
	commands, err := shellCommands(script)
	if err != nil {
		return regexp.MustCompile(`\bdocker(-compose)? .*`).FindAllString(script, -1)
	}
	var found []string
	for _, command := range commands {
		if strings.HasPrefix(command, "docker ") || strings.HasPrefix(command, "docker-compose ") {
			found = append(found, command)
		}
	}
	return found
}

// shellCommands returns the simple commands of a script, each on one line and without sudo. A redirection of
// output is an entry of its own, such as ">file".
func shellCommands(script string) ([]string, error) {
	file, err := source.ParseShell(script)
	if err != nil {
		return nil, err
	}
	var commands []string
	syntax.Walk(file, func(n syntax.Node) bool {
		if r, ok := n.(*syntax.Redirect); ok && (r.Op == syntax.RdrOut || r.Op == syntax.AppOut) {
			commands = append(commands, ">"+source.ShellText(script, r.Word))
		}
		call, ok := n.(*syntax.CallExpr)
		if !ok {
			return true
		}
		var words []string
		for _, word := range call.Args {
			if text := source.ShellText(script, word); words != nil || text != "sudo" {
				words = append(words, text)
			}
		}
		commands = append(commands, strings.Join(words, " "))
		return true
	})
	return commands, nil
}
