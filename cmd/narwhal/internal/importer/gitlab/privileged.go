package gitlab

import (
	"slices"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// privilegedCommand matches a result of shellCommands that fails in a confined container.
var privilegedCommand = lazyregexp.New(`^((mount|losetup|modprobe|insmod|swapon|ip6?tables) |` +
	`update-binfmts .*--enable\b|sysctl .*=|(>|tee .*)/proc/sys/|dockerd( |$))`)

// helpOption matches the end of a command that only prints information about the program.
var helpOption = lazyregexp.New(` --(version|help)$`)

func needsPrivileges(command string) bool {
	return privilegedCommand.MatchString(command) && !helpOption.MatchString(command)
}

// providePrivileges makes the job privileged if a command configures the kernel. A GitLab CI file has no key for
// that: it is a setting of the runner, and GitLab's hosted runners have it.
func (j *job) providePrivileges(script []*source.Node) {
	if j.onHost { // the job does not run in a container
		return
	}
	for _, n := range script {
		commands, err := shellCommands(n.Value)
		if err != nil { // the entry is a part of a compound command
			commands = []string{n.Value}
		}
		if slices.ContainsFunc(commands, needsPrivileges) {
			j.out.Privileged = true
			j.Note(n.Pos, "a job that configures the kernel is privileged, as on GitLab's hosted runners; "+
				"its changes to the node's kernel remain after it ends")
		}
	}
}
