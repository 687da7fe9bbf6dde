package supervise

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// installer describes a package manager. The package names are appended to its install arguments.
type installer struct {
	name    string
	refresh []string // runs once per job, before the first install; may be nil
	install []string
	files   *packageFiles // nil if no distribution of package runnertools has the package manager
}

// packageFiles has the arguments with which a package manager keeps the files of packages, and installs them again.
type packageFiles struct {
	sources  []string                  // match the files that name the package sources
	pattern  string                    // matches the files in the directory
	download func(dir string) []string // installs packages by name, and keeps their files
	prune    func(dir string) []string // deletes outdated files; may be nil
	install  []string                  // installs files, without the network
	version  []string                  // is a command line that prints the version of an installed package
}

var (
	// The runner's profile updates apt's lists before the first download. No package may be removed, because a step
	// may be using it.
	aptInstall = []string{"-qq", "install", "-y", "--no-install-recommends", "--no-remove", "-o", "Dpkg::Use-Pty=0"}
	aptFiles   = &packageFiles{
		sources: []string{"/etc/apt/sources.list", "/etc/apt/sources.list.d/*"},
		pattern: "*.deb",
		download: func(dir string) []string {
			return append(slices.Clip(aptInstall), "-o", "Dir::Cache::Archives="+dir, "-o", "APT::Keep-Downloaded-Packages=true")
		},
		prune:   func(dir string) []string { return []string{"-qq", "autoclean", "-o", "Dir::Cache::Archives=" + dir} },
		install: append(slices.Clip(aptInstall), "-o", "Dir::Etc::SourceList=/dev/null", "-o", "Dir::Etc::SourceParts=/dev/null"),
		version: []string{"dpkg-query", "--show", "--showformat=${Version}"},
	}
	apkFiles = &packageFiles{
		sources:  []string{"/etc/apk/repositories"},
		pattern:  "*.apk",
		download: func(dir string) []string { return []string{"add", "--update-cache", "--cache-dir", dir} },
		install:  []string{"add", "--no-network"},
		version:  []string{"apk", "list", "--installed"},
	}
	dnfFiles = &packageFiles{
		sources: []string{"/etc/yum.repos.d/*"},
		pattern: "*/packages/*.rpm",
		download: func(dir string) []string {
			return []string{"install", "-y", "--setopt=tsflags=nocaps", "--setopt=keepcache=True", "--setopt=cachedir=" + dir}
		},
		install: []string{"install", "-y", "--setopt=tsflags=nocaps", "--disablerepo=*"},
		version: []string{"rpm", "--query", "--whatprovides", "--queryformat=%{VERSION} "},
	}
)

// installers lists the package managers in order of preference. dnf comes before microdnf and yum, which may be
// aliases for it.
var installers = []installer{
	{name: "apk", install: []string{"add", "--no-cache"}, files: apkFiles},
	{
		name: "apt-get", refresh: []string{"-q", "update"},
		install: []string{"-q", "install", "-y", "--no-install-recommends"}, files: aptFiles,
	},
	// Skip file capabilities: a container may not set them, and rpm would fail.
	{name: "dnf", install: []string{"install", "-y", "--setopt=tsflags=nocaps"}, files: dnfFiles},
	{name: "microdnf", install: []string{"install", "-y"}},
	{name: "yum", install: []string{"install", "-y"}},
	{name: "zypper", install: []string{"--non-interactive", "install"}},
	{name: "pacman", install: []string{"-Sy", "--noconfirm", "--needed"}},
}

// installEnv has the default variables of a package manager.
var installEnv = []string{"DEBIAN_FRONTEND=noninteractive"}

// findInstaller returns the preferred package manager in the PATH of env. path is empty if there is none.
func findInstaller(env []string) (pm installer, path string) {
	for _, pm := range installers {
		if path := lookPath(pm.name, env); path != "" {
			return pm, path
		}
	}
	return installer{}, ""
}

// commands returns the command lines that install packages with the program at path.
func (pm installer) commands(path string, names []string, refresh bool) (commands [][]string) {
	if refresh && pm.refresh != nil {
		commands = append(commands, slices.Concat([]string{path}, pm.refresh))
	}
	return append(commands, slices.Concat([]string{path}, pm.install, names))
}

// install installs a step's dependencies. It skips those that are already commands in PATH, so a step is fast and
// needs no network in an image that has them. If ok is false, the step ends with res.
func (h *execHost) install(ctx context.Context, i int, step *Step, env []string, out *output) (used usage, res exitResult, ok bool) {
	for _, name := range step.Dependencies {
		if !pipeline.IsPackage(name) {
			return used, configError("dependency %q is not a valid package name", name), false
		}
	}
	missing := missingPackages(step.Dependencies, env)
	if len(missing) == 0 {
		return used, res, true
	}
	names := strings.Join(missing, ", ")
	if !h.task.Install {
		return used, configError("%s not found on %s; narwhal installs packages only in containers, "+
			"so install them on the host or run the job in a container",
			names, h.task.where()), false
	}
	if pm, path := findInstaller(env); path != "" {
		res = h.installWith(ctx, i, pm, path, missing, env, out)
		return res.usage, res, passed(res)
	}
	return used, configError("cannot install %[2]s: %[1]s has no supported package manager "+
		"(apk, apt-get, dnf, microdnf, yum, zypper or pacman)",
		h.task.where(), names), false
}

// missingPackages returns the names that are neither commands in the PATH of env nor preinstalled.
func missingPackages(names, env []string) (list []string) {
	for _, name := range names {
		if lookPath(name, env) == "" && !slices.Contains(preinstalled(), name) {
			list = append(list, name)
		}
	}
	return list
}

func (h *execHost) installWith(ctx context.Context, i int, pm installer, path string, names, env []string, out *output) (res exitResult) {
	var refreshed bool
	select {
	case refreshed = <-h.installLock:
		defer func() { h.installLock <- refreshed }()
	case <-ctx.Done():
		return stoppedResult(ctx)
	}
	h.logf("installing %s with %s", strings.Join(names, ", "), pm.name)
	env = mergeEnv(installEnv, env)
	var used usage
	for _, argv := range pm.commands(path, names, !refreshed) {
		res = h.command(ctx, i, argv, env, out)
		used.add(res.usage)
		if res.usage = used; !passed(res) {
			if res.cause == fsm.CauseFailure {
				res.message = fmt.Sprintf("%s could not install %s: %s", pm.name, strings.Join(names, ", "), res.message)
			}
			return res
		}
	}
	refreshed = true
	return res
}
