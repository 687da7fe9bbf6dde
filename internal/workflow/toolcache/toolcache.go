// Package toolcache keeps the tools that actions such as setup-go install into RUNNER_TOOL_CACHE. A tool is a directory
// NAME/VERSION/ARCH, which is complete once the file ARCH.complete is beside it.
//
// Each action, with the inputs that select a version, has a cache of its own. It is restored just before the action
// runs, and saved just after it. So a job restores only the tools that it asks for, and the packages that its later
// steps install into a tool are not saved.
//
// Invariant: jobs share tools only as caches, within their scopes. A tool that is already present is never replaced.
//
// Start reading at Cache.Restore.
package toolcache

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// StandardDir is the tool cache of an image or a host. An operator seeds the tool cache by putting tools there.
const StandardDir = "/opt/hostedtoolcache"

const markerSuffix = ".complete"

// Cache is the tool cache of one job.
type Cache struct {
	Dir  string
	Node *channel.Client
	// DirVaries is set if other jobs have another Dir, as with the process executor.
	DirVaries bool
	Limit     int64 // the maximum size of an archive in bytes; 0 means no limit
	Printf    func(format string, args ...any)
	// Unpack unpacks a staged archive, whose links may point anywhere. Only Restore needs it.
	Unpack func(ctx context.Context, file string, opts archive.UnpackOptions) (archive.Summary, error)

	mu       sync.Mutex
	contents map[string][]string // the tools in the caches that this job has restored or saved, by key
}

// list returns the complete tools in dir, as relative paths. It omits those that archive.Pack would take for patterns.
func list(dir string) (tools []string) {
	markers, _ := fs.Glob(os.DirFS(dir), "*/*/*"+markerSuffix) // it fails only for an invalid pattern
	for _, marker := range markers {
		tool := strings.TrimSuffix(marker, markerSuffix)
		if info, err := os.Stat(filepath.Join(dir, tool)); err == nil && info.IsDir() && plainPath.MatchString(tool) {
			tools = append(tools, tool)
		}
	}
	return tools
}

var plainPath = lazyregexp.New(`^\w[^*?\[\]{}\\]*$`)

// Seed links the tools of another directory into the cache.
func (c *Cache) Seed(from string) error {
	for _, tool := range list(from) {
		if _, err := c.install(tool, filepath.Join(from, tool), os.Symlink); err != nil {
			return fmt.Errorf("add %s to the tool cache: %w", filepath.Join(from, tool), err)
		}
	}
	return nil
}

// install places a tool in the cache and marks it as complete, unless its directory exists.
func (c *Cache) install(tool, from string, place func(from, to string) error) (installed bool, err error) {
	to := filepath.Join(c.Dir, tool)
	if _, err := os.Lstat(to); err == nil {
		return false, nil
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return false, err
	}
	if err := place(from, to); err != nil {
		return false, err
	}
	return true, os.WriteFile(to+markerSuffix, nil, 0o644)
}

// selectingInput matches the variables of the inputs that choose a tool.
var selectingInput = lazyregexp.New(
	`^INPUT_[^=]*(VERSION|ARCH|DISTRIBUTION|TOOL|PACKAGE|CHANNEL|FREETHREADED|WORKING-DIRECTORY)[^=]*=`)

// key returns the cache key for an action with the environment env. It is "" if the action has neither "setup" in its
// name nor an input for a version, so that most actions cause no lookup.
func (c *Cache) key(uses string, env []string) string {
	action, _, _ := strings.Cut(strings.ToLower(uses), "@")
	installs := strings.Contains(action, "setup")
	var parts []string
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		isInput := strings.HasPrefix(name, "INPUT_")
		installs = installs || isInput && strings.Contains(name, "VERSION")
		// Tools such as Python are built for one release of the operating system.
		if value != "" && (name == "ImageOS" || isInput && selectingInput.MatchString(entry)) {
			parts = append(parts, entry)
		}
	}
	if !installs {
		return ""
	}
	slices.Sort(parts)
	if !c.DirVaries { // a tool can contain its own path
		parts = append(parts, c.Dir)
	}
	sum := sha256.Sum256([]byte(strings.Join(append(parts, action), "\x00")))
	return hex.EncodeToString(sum[:16])
}

// Restore restores the tools that an action has installed in earlier jobs. The caller runs the action, and then calls
// save. Problems are logged, because the action can download its tools.
func (c *Cache) Restore(ctx context.Context, uses string, env []string) (save func()) {
	request := channel.Request{Op: channel.RestoreCache, Tools: true, Key: c.key(uses, env)}
	if request.Key == "" {
		return func() {}
	}
	restored, err := c.restore(ctx, request)
	if err != nil {
		c.Printf("cannot restore the tool cache: %v", err)
	}
	before := list(c.Dir)
	return func() {
		added := slices.DeleteFunc(list(c.Dir), func(tool string) bool {
			return slices.Contains(before, tool) || !c.isPortable(tool)
		})
		if len(added) == 0 || ctx.Err() != nil {
			return
		}
		// A new version replaces the restored versions of that tool.
		kept := slices.DeleteFunc(restored, func(tool string) bool {
			return slices.ContainsFunc(added, func(other string) bool { return nameOf(other) == nameOf(tool) })
		})
		if err := c.save(ctx, request, slices.Concat(added, kept)); err != nil {
			c.Printf("cannot save the tool cache: %v", err)
		}
	}
}

func nameOf(tool string) string { return path.Dir(path.Dir(tool)) }

// restore returns the tools that it has added. It unpacks them elsewhere first, so that an error leaves no partial tool.
func (c *Cache) restore(ctx context.Context, request channel.Request) (tools []string, err error) {
	if c.hasContents(request.Key) { // the job repeats an action
		return nil, nil
	}

	response, err := c.Node.Lookup(ctx, request)
	if err != nil || !response.Found {
		return nil, err
	}

	// The name is the same in all jobs, so that the node unpacks the archive only once.
	temp := filepath.Join(c.Dir, ".restore-"+request.Key)
	if err = os.Mkdir(temp, 0o700); errors.Is(err, fs.ErrExist) { // a parallel step uses it
		temp, err = os.MkdirTemp(c.Dir, ".restore-")
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()

	if _, err := c.Unpack(ctx, response.File, archive.UnpackOptions{Root: temp}); err != nil {
		return nil, err
	}

	contents := list(temp)
	c.setContents(request.Key, contents)
	for _, tool := range contents {
		installed, err := c.install(tool, filepath.Join(temp, tool), os.Rename)
		if err != nil {
			return tools, err
		}
		if installed {
			c.Printf("restored %s to the tool cache", tool)
			tools = append(tools, tool)
		}
	}
	return tools, nil
}

func (c *Cache) setContents(key string, tools []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.contents == nil {
		c.contents = make(map[string][]string)
	}
	c.contents[key] = tools
}

// hasContents reports whether the job has restored or saved a cache, and still has all of its tools.
func (c *Cache) hasContents(key string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	tools, known := c.contents[key]
	if !known {
		return false
	}

	present := list(c.Dir)
	return !slices.ContainsFunc(tools, func(tool string) bool { return !slices.Contains(present, tool) })
}

func (c *Cache) save(ctx context.Context, request channel.Request, tools []string) error {
	files := archive.PackOptions{Root: c.Dir, HardLinks: true}
	for _, tool := range tools {
		files.Paths = append(files.Paths, tool, tool+markerSuffix)
	}
	size, err := c.Node.SaveFiles(ctx, request, c.Limit, files)
	if errors.Is(err, channel.ErrTooLarge) {
		return fmt.Errorf("%w; add the tool to the image", err)
	}
	if err != nil {
		return err
	}

	c.setContents(request.Key, tools)
	c.Printf("saved %s from the tool cache: %s", strings.Join(tools, ", "), display.Bytes(size))
	return nil
}

// isPortable reports whether a tool works in other jobs. Python's scripts, for example, name their interpreter by its
// absolute path.
func (c *Cache) isPortable(tool string) bool {
	if !c.DirVaries {
		return true
	}
	bin := filepath.Join(c.Dir, tool, "bin")
	programs, _ := os.ReadDir(bin) // most tools have none
	for _, program := range programs {
		if program.Type().IsRegular() && isScriptWith(filepath.Join(bin, program.Name()), c.Dir) {
			c.Printf("%s is not saved, because its scripts contain this job's path; add it to %s", tool, StandardDir)
			return false
		}
	}
	return true
}

// isScriptWith reports whether a file is a script that has text in its first lines.
func isScriptWith(file, text string) bool {
	f, err := os.Open(file)
	if err != nil {
		return false
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, 1024)) // a file that cannot be read fails the packing
	return strings.HasPrefix(string(head), "#!") && strings.Contains(string(head), text)
}
