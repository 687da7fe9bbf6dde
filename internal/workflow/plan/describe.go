package plan

// This file evaluates single keys of a job, so that the importer reads them as the planner does.

import (
	"github.com/codepr/narwhal/internal/workflow/dockerflags"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

// Combinations returns the contexts matrix and strategy for each combination of a strategy.
func Combinations(scope expr.Scope, template expr.Value) (all []expr.Value, err error) {
	s, err := readStrategy(scope, template)
	for i := range s.combinations {
		all = append(all, s.contexts(i))
	}
	return all, err
}

// RunnerLabels returns the labels of an evaluated runs-on.
func RunnerLabels(v expr.Value) ([]string, error) { return runnerLabels(v) }

// EnvironmentName returns the name in narwhal of a workflow's environment.
func EnvironmentName(name string) string { return identifier(name) }

// Options holds the meaning of the keys of a container, other than its image.
type Options struct {
	containerKeys
	Env                 map[string]string
	Entrypoint, Command []string
	Ports               []dockerflags.Port
	Ready               *pipeline.Ready
	NamedVolumes        []string
	Ignored             []string // the options that have no effect
}

// ReadOptions reads an evaluated container.
func ReadOptions(v expr.Value) (Options, error) {
	c := &container{env: make(map[string]string), health: defaultHealth}
	err := c.read(v)
	return Options{c.keys, c.env, c.entrypoint, c.command, c.ports, c.health.ready(), c.namedVolumes, c.ignored}, err
}
