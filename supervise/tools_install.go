package supervise

// This file installs a tool in the running container of a workflow's job. A package image cannot serve here, because the
// need shows only in a step. Instead, the package files go into the tool cache, whose scopes keep trust levels apart.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/workflow/runnertools"
	"github.com/codepr/narwhal/internal/workflow/toolcache"
)

// systemEnv has a PATH without the job's own directories, and without the shims.
var systemEnv = []string{"PATH=" + runnertools.SystemPath}

// findTool returns the path of an installed command of a tool, or "".
func findTool(tool runnertools.Tool, command string) string {
	path := lookPath(command, systemEnv)
	if path == "" && tool.Program != "" {
		return lookPath(tool.Program, systemEnv)
	}
	if path == "" && tool.Dir != "" {
		dirs, _ := filepath.Glob(tool.Dir) // it fails only for an invalid pattern
		slices.Reverse(dirs)               // the newest version is first
		return lookPath(command, []string{"PATH=" + strings.Join(dirs, ":")})
	}
	return path
}

// toolInstallation is the installation of one tool.
type toolInstallation struct {
	run      *run
	pm       installer
	path     string // of the package manager
	env      []string
	packages []string
	dir      string // has the package files
}

func (r *run) newToolInstallation(tool runnertools.Tool, release runnertools.Release, proxies []string) *toolInstallation {
	in := &toolInstallation{run: r, packages: tool.Packages(release), env: mergeEnv(r.host.env, proxies, installEnv, systemEnv)}
	in.pm, in.path = findInstaller(systemEnv)
	return in
}

// missingTools returns the tools of several packages that the container lacks.
func missingTools(release runnertools.Release) (missing []runnertools.Tool) {
	for _, tool := range runnertools.All() {
		if tool.Installs(release) && len(tool.Packages(release)) > 1 && findTool(tool, tool.Commands[0]) == "" {
			missing = append(missing, tool)
		}
	}
	return missing
}

// completeTools installs the other packages of those missing tools that have appeared as a dependency. Their shims are
// now hidden, so the python3 that comes with npm would otherwise never get pip and venv.
func (r *run) completeTools(ctx context.Context, missing []runnertools.Tool, release runnertools.Release, proxies []string) {
	for _, tool := range missing {
		if findTool(tool, tool.Commands[0]) == "" {
			continue
		}

		in := r.newToolInstallation(tool, release, proxies)
		i := slices.IndexFunc(in.packages, func(name string) bool { return in.version(ctx, name) == "" })
		if i < 0 {
			continue
		}
		// The step may never call this tool, so it continues after an error, which installAndLog has logged.
		_ = in.installAndLog(ctx, release, in.packages[i]+", which belongs to "+tool.Commands[0])
	}
}

// installTool installs the packages of a tool, and returns the path of its command. lacking names what the image lacks.
func (r *run) installTool(
	ctx context.Context, tool runnertools.Tool, command, lacking string, release runnertools.Release, proxies []string,
) (path string, err error) {
	in := r.newToolInstallation(tool, release, proxies)
	if in.pm.files == nil {
		return "", errors.New("its package manager is not the one of its distribution")
	}
	if err := in.installAndLog(ctx, release, lacking); err != nil {
		return "", err
	}
	if path = findTool(tool, command); path == "" {
		return "", fmt.Errorf("so does its package %s", in.packages[0])
	}
	return path, nil
}

// installAndLog installs the packages. lacking names what the image lacks.
func (in *toolInstallation) installAndLog(ctx context.Context, release runnertools.Release, lacking string) (err error) {
	r := in.run
	if in.dir, err = os.MkdirTemp(r.task.Workflow.Root, "_packages"); err != nil {
		err = fmt.Errorf("its packages cannot be stored: %w", err)
		r.log.Printf("%s lacks %s, and %v", r.task.where(), lacking, err)
		return err
	}
	defer func() { _, _ = in.asRoot(ctx, "rm", "-rf", in.dir) }() // or else with the job's directory

	names, started := strings.Join(in.packages, ", "), time.Now()
	r.log.Printf("%s lacks %s; installing %s with %s", r.task.where(), lacking, names, in.pm.name)
	source, err := in.install(ctx, release)
	if err != nil {
		r.log.Printf("%v", err)
		return fmt.Errorf("%s could not install %s: %s", in.pm.name, names, lastLine(err.Error()))
	}

	version := cmp.Or(in.version(ctx, in.packages[0]), "(unknown version)")
	r.log.Printf("installed %s %s%s in %.1fs", in.packages[0], version, source, time.Since(started).Seconds())
	return nil
}

func lastLine(text string) string { return text[strings.LastIndexByte(text, '\n')+1:] }

// install tries the cached files first. source says so if they were enough.
func (in *toolInstallation) install(ctx context.Context, release runnertools.Release) (source string, err error) {
	if err := os.Chmod(in.dir, 0o755); err != nil { // apt downloads as another user
		return "", err
	}

	r := in.run
	cache := &toolcache.Cache{Node: r.node, Limit: r.task.CacheLimit, Printf: r.log.Printf}
	key := slices.Concat([]string{r.task.where(), string(release), in.sources()}, in.packages)
	// This fails if the job that saved the files already had one of the dependencies, and this one does not.
	if cache.RestorePackages(ctx, key, in.dir) && in.installFiles(ctx) == nil {
		return " from the cache", nil
	}

	if err := in.download(ctx); err != nil {
		return "", err
	}
	cache.SavePackages(ctx, key, in.dir, in.files())
	return "", nil
}

// sources returns the configuration of the package sources. A job that adds one shares no packages with the others.
func (in *toolInstallation) sources() string {
	var all strings.Builder
	for _, pattern := range in.pm.files.sources {
		paths, _ := filepath.Glob(pattern) // it fails only for an invalid pattern
		for _, path := range paths {
			text, _ := os.ReadFile(path) // the package manager reports a file that it needs
			all.Write(text)
		}
	}
	return all.String()
}

// installFiles installs the files in dir, without the network.
func (in *toolInstallation) installFiles(ctx context.Context) error {
	// This bypasses the script in /usr/local/bin with which the runner's profile updates the package lists.
	argv := append([]string{lookPath(in.pm.name, []string{"PATH=/usr/bin:/sbin:/usr/sbin:/bin"})}, in.pm.files.install...)
	for _, name := range in.files() {
		argv = append(argv, filepath.Join(in.dir, name))
	}

	_, err := in.asRoot(ctx, argv...)
	return err
}

// download installs the packages from the image's sources, and leaves their files in dir.
func (in *toolInstallation) download(ctx context.Context) error {
	files := in.pm.files
	if files.prune == nil { // an outdated file would conflict with its new version
		for _, name := range in.files() {
			if err := os.Remove(filepath.Join(in.dir, name)); err != nil {
				return err
			}
		}
	}

	if _, err := in.asRoot(ctx, slices.Concat([]string{in.path}, files.download(in.dir), in.packages)...); err != nil {
		return err
	}
	if files.prune != nil {
		// If an outdated file remains, the next job downloads the packages again.
		_, _ = in.asRoot(ctx, append([]string{in.path}, files.prune(in.dir)...)...)
	}
	return nil
}

// files returns the paths of the package files, relative to dir.
func (in *toolInstallation) files() []string {
	names, _ := fs.Glob(os.DirFS(in.dir), in.pm.files.pattern) // it fails only for an invalid pattern
	return names
}

// version returns the version of a package, or "" if it is not installed.
func (in *toolInstallation) version(ctx context.Context, name string) string {
	version, err := in.asRoot(ctx, append(slices.Clip(in.pm.files.version), name)...)
	if version, _, _ = strings.Cut(version, " "); err != nil {
		return ""
	}
	return strings.TrimPrefix(version, name+"-")
}

// asRoot runs a command of the system, and returns its output.
func (in *toolInstallation) asRoot(ctx context.Context, argv ...string) (string, error) {
	name, program := filepath.Base(argv[0]), lookPath(argv[0], systemEnv)
	if program == "" {
		return "", fmt.Errorf("the image has no %s", name)
	}

	prefix := []string{program}
	if os.Geteuid() != 0 {
		prefix = []string{lookPath("sudo", in.run.host.env), "-n", "-E", program}
	}
	return in.run.runProgram(ctx, name, "/", append(prefix, argv[1:]...), in.env)
}
