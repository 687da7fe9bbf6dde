package supervise

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/cgroupmem"
	"github.com/codepr/narwhal/pipeline"
)

// preinstalledFile lists the packages that Preinstall has added to an image, one on each line.
const preinstalledFile = "/narwhal/packages"

// ExitNothingInstalled is the exit code of Preinstall if no package is missing, or if the image has no package manager.
const ExitNothingInstalled = 3

// Preinstall runs as the first process of a container from which the node creates an image. It reads a Step as JSON,
// installs its dependencies, and returns the exit code. Steps that run in the new image skip those packages.
func Preinstall(ctx context.Context, dir string, environ []string, in io.Reader, out io.Writer) int {
	var step Step
	if err := json.NewDecoder(in).Decode(&step); err != nil {
		fmt.Fprintln(out, "read the list of packages:", err)
		return exitInternal
	}
	env := mergeEnv(installEnv, environ, step.Env)
	missing := missingPackages(step.Dependencies, env)
	pm, path := findInstaller(env)
	invalid := slices.ContainsFunc(missing, func(name string) bool { return !pipeline.IsPackage(name) })
	if len(missing) == 0 || path == "" || invalid { // the step reports the errors
		return ExitNothingInstalled
	}
	fmt.Fprintf(out, "installing %s with %s, for a cached image\n", strings.Join(missing, ", "), pm.name)
	for _, argv := range pm.commands(path, missing, true) {
		cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
		cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, env, out, out
		if err := cmd.Run(); err != nil {
			fmt.Fprintf(out, "%s: %v\n", pm.name, err)
			return 1
		}
	}
	// A package's script may have ignored a kill, and other jobs must not get an incomplete installation.
	if cgroupmem.Container().Kills > 0 {
		fmt.Fprintln(out, "a process exceeded the job's memory limit")
		return 1
	}
	list := strings.Join(append(preinstalled(), missing...), "\n") + "\n"
	if err := os.WriteFile(preinstalledFile, []byte(list), 0o644); err != nil {
		fmt.Fprintln(out, err)
		return exitInternal
	}
	return 0
}

// preinstalled returns the packages in preinstalledFile.
func preinstalled() []string {
	list, _ := os.ReadFile(preinstalledFile) // most images do not have it
	return strings.Fields(string(list))
}
