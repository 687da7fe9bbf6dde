// Package dockerinputs reads the inputs of the Docker actions that narwhal can perform without an engine. The planner,
// the linter and package nativedocker share it.
//
// Invariant: no input that could change a result is dropped. If narwhal cannot honour one, the error is an EngineError.
//
// Start reading at ActionOf, and then at ParseBuild.
package dockerinputs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Action is the repository of an action that narwhal can perform.
type Action string

// The actions.
const (
	Login       Action = "docker/login-action"
	SetupBuildx Action = "docker/setup-buildx-action"
	SetupQEMU   Action = "docker/setup-qemu-action"
	BuildPush   Action = "docker/build-push-action"
)

// inputNames lists the inputs of each action, up to version 7 of BuildPush and version 4 of the others.
var inputNames = map[Action][]string{
	Login: strings.Fields("registry username password ecr scope logout registry-auth"),
	SetupBuildx: strings.Fields(`version driver driver-opts buildkitd-flags buildkitd-config buildkitd-config-inline use name
		endpoint platforms append keep-state cache-binary cleanup install config config-inline`),
	SetupQEMU: strings.Fields("image platforms reset cache-image"),
	BuildPush: append(strings.Fields(`allow annotations build-args builder cache-from cache-to call context file github-token
		labels load network no-cache no-cache-filters outputs platforms provenance pull push sbom secrets secret-envs
		secret-files tags target`), engineBuildInputs...),
}

// ActionOf returns the action that a step uses, from any host and in any version, or "" if narwhal cannot perform it.
func ActionOf(uses string) Action {
	u, _ := jobspec.ParseUses(uses) // an invalid one has no Repo
	if action := Action(strings.ToLower(u.Repo)); inputNames[action] != nil && u.Path == "" {
		return action
	}
	return ""
}

// Unknown returns the names in with that are not inputs of the action.
func (a Action) Unknown(with expr.Value) (names []string) {
	for name := range with.Fields() {
		if !slices.Contains(inputNames[a], strings.ToLower(name)) {
			names = append(names, name)
		}
	}
	return names
}

// Check returns an error if the action cannot be performed with some inputs, whatever the others are.
func (a Action) Check(with expr.Value) (err error) {
	switch a {
	case Login:
		_, err = ParseLogins(with)
	case SetupBuildx:
		err = checkBuildx(inputs{with})
	case BuildPush:
		_, err = ParseBuild(with)
	}
	return err
}

// EngineError is returned for a valid input that only the real action can honour, with a Docker engine.
type EngineError struct {
	Input  string
	Detail string // the part of its value; empty for any value
}

func (e EngineError) Error() string {
	if e.Detail == "" {
		return fmt.Sprintf("the input %q needs a Docker engine", e.Input)
	}
	return fmt.Sprintf("%s in the input %q needs a Docker engine", e.Detail, e.Input)
}

func checkBuildx(in inputs) error {
	for _, option := range in.lines("driver-opts") {
		if key, _, _ := strings.Cut(option, "="); option != "network=host" && key != "image" {
			return EngineError{"driver-opts", key}
		}
	}
	if err := in.onlyIf("driver", "docker", "docker-container"); err != nil {
		return err
	}
	if err := in.onlyIf("buildkitd-flags", "--debug"); err != nil {
		return err
	}
	return in.without("buildkitd-config", "buildkitd-config-inline", "config", "config-inline", "endpoint", "append")
}
