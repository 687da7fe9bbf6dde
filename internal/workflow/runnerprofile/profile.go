// Package runnerprofile gives the container of a workflow's job the settings of GitHub's virtual machine: its variables,
// directories and limits, and the configuration of apt and pip. The table "The job's machine" in docs/workflows.md
// lists them. They follow the scripts in images/ubuntu/scripts/build of actions/runner-images.
//
// Invariant: Apply runs inside the container, starts no process and uses no network. The container needs no special
// setting, so a warm one serves.
//
// Start reading at Spec.Apply.
package runnerprofile

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Spec describes the job whose container gets the profile. Its paths are absolute.
type Spec struct {
	Workspace string `json:"workspace"`
	Temp      string `json:"temp"`
	Actions   string `json:"actions"`
	ToolCache string `json:"tool_cache"`
	// AsRunner is true if the steps run as User, with the program Sudo. They otherwise run as root.
	AsRunner bool   `json:"as_runner,omitempty"`
	Sudo     string `json:"sudo,omitempty"`
}

// Home is the home directory on GitHub's machine.
const Home = "/home/runner"

// localBin comes before /usr/bin in the usual PATH, and in that of a real sudo.
const localBin = "/usr/local/bin"

// homeBins has the directories in HOME that are first in PATH.
var homeBins = []string{".local/bin", ".cargo/bin", ".config/composer/vendor/bin", ".dotnet/tools"}

// homeDirs has the directories that exist in HOME.
var homeDirs = []string{".cache", ".config", ".local", ".local/bin"}

// Apply sets up this container, and sets the limits of this process for its children. It needs root. home is the
// steps' HOME, and scripts has their "run". After an error, the other parts are still applied.
func (spec *Spec) Apply(home string, scripts []string) error {
	var err error
	if preset != (commonDirs{home, spec.ToolCache}) {
		err = applyCommon(home, spec.ToolCache)
	}

	// A step that creates User expects neither that name nor its home directory.
	users, groups := createdNames(scripts)
	if spec.AsRunner || !slices.Contains(users, User) {
		err = errors.Join(err, linkHome(home), linkWork(spec), addUserAlias(home), addGroupAliases(groups))
	}
	if spec.AsRunner {
		err = errors.Join(err, equipUser(spec))
	}
	return err
}

// Preset applies the parts that all jobs without AsRunner have in common, while a warm container waits for its job.
// Apply repeats them only if one has failed, or if the job has other directories. home is the image's HOME.
func Preset(home, toolCache string) {
	home = cmp.Or(home, "/root")
	if applyCommon(home, toolCache) == nil {
		preset = commonDirs{home, toolCache}
	}
}

// commonDirs has the arguments of applyCommon.
type commonDirs struct{ home, toolCache string }

// preset is set if Preset has succeeded. A supervisor calls that before it starts the job's goroutines.
var preset commonDirs

// applyCommon applies the parts that do not depend on the job's directories.
func applyCommon(home, toolCache string) error {
	err := errors.Join(setLimits(), configureApt(), configurePip(), repairPing(), createHome(home), wrapAccountPrograms())
	for _, dir := range []string{localBin, toolCache} {
		err = errors.Join(err, os.MkdirAll(dir, 0o755))
	}
	return err
}

// Variables returns the variables that override those of the image, which getenv reads.
func (spec *Spec) Variables(getenv func(string) string) []string {
	home, user := cmp.Or(getenv("HOME"), "/root"), cmp.Or(getenv("USER"), "root")
	if spec.AsRunner {
		home, user = Home, User
	}

	var path []string
	for _, dir := range homeBins {
		path = append(path, filepath.Join(home, dir))
	}
	path = append(path, getenv("PATH"))
	env := []string{"HOME=" + home, "USER=" + user, "LOGNAME=" + user, "PATH=" + strings.Join(path, ":")}

	defaults := [][2]string{
		{"AGENT_TOOLSDIRECTORY", spec.ToolCache},
		{"DEBIAN_FRONTEND", "noninteractive"},
		{"LANG", "C.UTF-8"},
		{"PIP_BREAK_SYSTEM_PACKAGES", "1"},
		{"XDG_CONFIG_HOME", filepath.Join(home, ".config")},
	}
	for _, variable := range defaults {
		if getenv(variable[0]) == "" {
			env = append(env, variable[0]+"="+variable[1])
		}
	}
	return env
}

// createHome fills the steps' home directory.
func createHome(home string) error {
	for _, dir := range homeDirs {
		if err := os.MkdirAll(filepath.Join(home, dir), 0o755); err != nil {
			return err
		}
	}
	return nil
}

// linkHome gives Home a link to each entry of the steps' home directory, for workflows that name a path such as
// /home/runner/.cache. Root keeps its own home directory: images install tools there, and ssh and Java ignore HOME.
func linkHome(home string) error {
	if filepath.Clean(home) == Home {
		return nil
	}

	entries, err := os.ReadDir(home)
	for _, entry := range entries {
		if entry.Name() != workDir {
			err = errors.Join(err, link(filepath.Join(home, entry.Name()), filepath.Join(Home, entry.Name())))
		}
	}
	return err
}

// workDir is the directory in Home that has the job's directories on GitHub's machine.
const workDir = "work"

// linkWork makes REPO/REPO in workDir lead to the workspace, and likewise for the job's other directories.
func linkWork(spec *Spec) error {
	work := filepath.Join(Home, workDir)
	return errors.Join(
		link(filepath.Dir(spec.Workspace), filepath.Join(work, filepath.Base(spec.Workspace))),
		link(spec.Temp, filepath.Join(work, "_temp")),
		link(spec.Actions, filepath.Join(work, "_actions")),
	)
}
