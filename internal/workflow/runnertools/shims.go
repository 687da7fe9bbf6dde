package runnertools

// This file writes the shims, once for all jobs of a node, and selects those of a job.

import (
	_ "embed" // for shimScript
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// SystemPath has the directories into which packages and their users install commands.
const SystemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// The names in the directory of the shims, beside a directory for each release.
const (
	scriptFile   = "shim"
	aptDir       = "apt"     // the commands that all of aptReleases have
	engineSuffix = "-docker" // of the directory with a release's commands that need an engine
)

//go:embed shim.sh
var shimScript string

// shimPaths returns the relative paths of all shims.
func shimPaths() map[string]bool {
	paths := make(map[string]bool)
	for _, t := range All() {
		isCommon := !slices.ContainsFunc(aptReleases, func(r Release) bool { return !t.Installs(r) })
		for _, r := range releases {
			dir := string(r)
			switch {
			case !t.Installs(r):
				continue
			case t.engine:
				dir += engineSuffix
			case isCommon && slices.Contains(aptReleases, r):
				dir = aptDir
			}

			for _, command := range t.Commands {
				paths[filepath.Join(dir, command)] = true
			}
		}
	}
	return paths
}

// WriteShims creates or updates the shims in dir, which running jobs may be using. request is the command line that
// installs a tool and prints its path, without the tool's name. Its words must need no quotes.
func WriteShims(dir string, request []string) error {
	values := strings.NewReplacer("@SYSTEM_PATH@", SystemPath, "@REQUEST@", strings.Join(request, " "))
	err := errors.Join(
		mkdir(dir),
		replaceScript(filepath.Join(dir, scriptFile), values.Replace(shimScript)),
		replaceScript(filepath.Join(dir, pythonFile), values.Replace(pythonScript)),
	)
	if err != nil {
		return err
	}

	missing := shimPaths()
	present, _ := fs.Glob(os.DirFS(dir), "*/*") // it fails only for an invalid pattern
	for _, path := range present {
		if !missing[path] {
			err = errors.Join(err, os.Remove(filepath.Join(dir, path)))
		}
		delete(missing, path)
	}

	for path := range missing {
		link := filepath.Join(dir, path)
		if os.Symlink("../"+scriptFile, link) != nil {
			err = errors.Join(err, mkdir(filepath.Dir(link)), os.Symlink("../"+scriptFile, link))
		}
	}
	return err
}

// replaceScript writes a script, and leaves the earlier one to the processes that are reading it.
func replaceScript(path, text string) error {
	next := path + ".new"
	if err := errors.Join(os.WriteFile(next, []byte(text), 0o755), os.Chmod(next, 0o755)); err != nil {
		return err
	}
	return os.Rename(next, path)
}

// mkdir creates a directory that every user can read, whatever the umask is.
func mkdir(dir string) error { return errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755)) }

// WithShims returns a value of PATH that ends with the release's shims in dir.
func (r Release) WithShims(path, dir string, hasEngine bool) string {
	list := filepath.SplitList(WithoutShims(path, dir))
	if slices.Contains(aptReleases, r) {
		list = append(list, filepath.Join(dir, aptDir))
	}
	list = append(list, filepath.Join(dir, string(r)))
	if hasEngine {
		list = append(list, filepath.Join(dir, string(r)+engineSuffix))
	}
	return strings.Join(list, ":")
}

// WithoutShims returns a value of PATH that has none of the shims in dir. A step can pass its own PATH to later ones.
func WithoutShims(path, dir string) string {
	isShims := func(entry string) bool { return strings.HasPrefix(entry, dir+"/") }
	return strings.Join(slices.DeleteFunc(filepath.SplitList(path), isShims), ":")
}
