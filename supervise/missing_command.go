package supervise

// This file adds a hint to the log when a step's output says that a command was not found.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/workflow/runnertools"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// maxMissingCommands limits the hints for one step.
const maxMissingCommands = 3

// missingCommands collects the commands that a step has not found.
type missingCommands struct {
	host *execHost
	env  []string // of the step

	names []string
}

// tee returns a function that scans the step's output and passes it on.
func (m *missingCommands) tee(output func(p []byte)) func(p []byte) {
	return teeLines(output, func(lines []byte) {
		if len(m.names) == maxMissingCommands {
			return
		}
		for _, name := range runnertools.NotFound(lines) {
			if len(m.names) < maxMissingCommands && !slices.Contains(m.names, name) && name != "narwhal" {
				m.names = append(m.names, name)
			}
		}
	})
}

// logHints runs when the step has ended. It omits a command that the step has installed meanwhile.
func (m *missingCommands) logHints() {
	for _, name := range m.names {
		if lookPath(name, m.env) == "" {
			m.host.logf("hint: %s has no command %s in its PATH; %s", m.host.task.where(), name, m.advice(name))
		}
	}
}

func (m *missingCommands) advice(name string) string {
	task := m.host.task
	if !task.Install {
		return "install it there, or run the job in a container"
	}

	release := runnertools.ParseRelease(steps.ImageOS())
	tool, isKnown := runnertools.Find(name)
	packages := tool.Packages(release)
	_, installer := findInstaller(systemEnv)
	switch job := task.Workflow; {
	case name == "systemctl":
		return "a container has no systemd, so use \"services\", or start the program in the background"
	case installer == "":
		return "use an image that has it"
	case job == nil && packages != nil:
		return fmt.Sprintf("add \"dependencies: [%s]\" to the step, or use an image that has it", packages[0])
	case job == nil:
		return "add its package to the step's \"dependencies\", or use an image that has it"
	case tool.Installs(release) && job.Profile != nil && job.Shims == "":
		return fmt.Sprintf("install the package %s in an earlier step, or turn on the setting install-tools", packages[0])
	case packages != nil:
		return fmt.Sprintf("install the package %s in an earlier step, or use an image that has it", packages[0])
	case isKnown && !tool.Versioned && job.Profile != nil:
		return "GitHub's runners have it, but narwhal cannot install it; add its setup action, or use an image that has it"
	}
	return "install it in an earlier step, or use an image that has it"
}
