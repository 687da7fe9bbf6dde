package nativecheckout

// This file has the sequence of a checkout: prepare the directory, fetch, and check out the files.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/job/keptcheckout"
	"github.com/codepr/narwhal/internal/lib/filetree"
	"github.com/codepr/narwhal/internal/lib/gitconfig"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// stepCheckout is the state of one step.
type stepCheckout struct {
	request
	step *steps.NativeStep
	run  func(ctx context.Context, dir string, env []string, args ...string) (string, error)

	dir    string
	origin string // the URL of the remote
	token  string
	// tokenFile gives git the token while the step runs. A variable would not do, because git-lfs writes those to its logs.
	tokenFile string

	created     []string        // the commits that earlier steps have created
	rule        jobspec.RefRule // with those commits
	namesOwnRef bool
	// buildCommit is set if the rule limits the step. With keepsCommit, the rule allows no other commit.
	buildCommit string
	keepsCommit bool
	// committedInRollback is true if the rule excludes the commits of earlier steps.
	committedInRollback bool

	staged    *Staged // nil if the commit comes from the remote
	stagedDir string
	mounted   bool // see Mover.Mounted
	follows   bool // the step gets the current commit of its ref
	reused    bool // dir has the repository of an earlier checkout
}

// git runs the job's git in the checkout.
func (c *stepCheckout) git(ctx context.Context, args ...string) (string, error) {
	return c.run(ctx, c.dir, c.env(), args...)
}

// gitAll runs commands until one fails.
func (c *stepCheckout) gitAll(ctx context.Context, commands ...[]string) error {
	for _, args := range commands {
		if _, err := c.git(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

// env returns git's environment.
func (c *stepCheckout) env() []string {
	settings := []string{"protocol.version=2", "maintenance.auto=false", "advice.detachedHead=false", "pack.compression=1"}
	if root, sshPrefix := serverRoot(c.server); root != "" {
		settings = append(settings, "url."+root+".insteadOf="+sshPrefix)
	}
	if c.tokenFile != "" {
		settings = append(settings, "include.path="+c.tokenFile)
	}

	const name = "GIT_CONFIG_PARAMETERS" // git before 2.31 has no other variable for this
	parameters := c.step.Getenv(name)
	for _, setting := range settings {
		parameters += " '" + strings.ReplaceAll(setting, "'", `'\''`) + "'"
	}

	own := []string{name + "=" + strings.TrimSpace(parameters), "GIT_TERMINAL_PROMPT=0"}
	if !c.lfs {
		own = append(own, "GIT_LFS_SKIP_SMUDGE=1")
	}
	return slices.Concat(c.step.Env, own)
}

// hasGit reports whether the job has git 2.18 or newer, which the action also requires.
func (c *stepCheckout) hasGit(ctx context.Context) bool {
	text, err := c.run(ctx, "/", c.step.Env, "version")
	var v version
	if err == nil {
		_, err = fmt.Sscanf(text, "git version %d.%d", &v[0], &v[1])
	}
	return err == nil && v.has(version{2, 18, 0})
}

// create creates the checkout, and returns its commit. temp is RUNNER_TEMP.
func (c *stepCheckout) create(ctx context.Context, temp string) (sha string, err error) {
	if c.staged != nil && !c.hasGit(ctx) {
		if err := c.checkAllowed(c.staged.SHA); err != nil {
			return "", err
		}
		return c.staged.SHA, c.moveWithoutGit()
	}

	if header := c.headerConfig(); header != "" {
		if c.tokenFile, err = writeTokenFile(temp, header); err != nil {
			return "", err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(c.tokenFile)) }()
	}

	if err := c.prepareDir(ctx); err != nil {
		return "", err
	}
	if err := c.initRepository(ctx); err != nil {
		return "", err
	}

	c.ignoreOtherPush(ctx)
	if err := c.fetch(ctx, temp); err != nil {
		return "", err
	}
	t, err := c.findTarget(ctx)
	if err == nil {
		err = c.checkAllowed(t.sha)
	}
	if err != nil {
		return "", err
	}

	if c.staged != nil && c.staged.SHA != t.sha { // an earlier step has pushed
		c.staged = nil
	}
	return t.sha, c.checkOutFiles(ctx, t)
}

// initRepository creates the git directory, unless there is one.
func (c *stepCheckout) initRepository(ctx context.Context) error {
	if c.reused {
		return nil
	}

	args := []string{"init", "--quiet"}
	if len(c.commit) == 64 || c.isOwn && len(c.step.GitHub.Get("sha").String()) == 64 {
		args = append(args, "--object-format=sha256")
	}
	if _, err := c.git(ctx, args...); err != nil {
		return err
	}
	return editFile(filepath.Join(c.dir, ".git", "config"), func(old string) string { return old + c.originConfig() })
}

// originConfig returns the configuration that the action adds to a new repository.
func (c *stepCheckout) originConfig() string {
	if c.origin == "" {
		return noGC
	}
	return fmt.Sprintf("[remote \"origin\"]\n\turl = %s\n\tfetch = %s\n", gitconfig.Quote(c.origin), allBranches) + noGC
}

const noGC = "[gc]\n\tauto = 0\n"

// checkOutFiles updates HEAD, the index and the files.
func (c *stepCheckout) checkOutFiles(ctx context.Context, t target) error {
	converts := c.staged != nil && c.convertsFiles(ctx)
	if c.staged != nil && !converts && c.mayAdoptFiles(ctx) {
		if err := c.adoptFiles(ctx, t); !errors.Is(err, keptcheckout.ErrUnsuitable) {
			return err
		}
	}

	// git writes only the files that differ from an earlier checkout, or that a sparse one selects.
	hasMore := c.lfs || c.submodules
	moves := c.staged != nil && (hasMore || !c.reused && len(c.sparse) == 0)

	args := []string{"checkout", "--quiet", "--force"}
	lacksLFS := false
	if c.lfs {
		_, err := c.git(ctx, "lfs", "install", "--local")
		if err != nil && !moves {
			return fmt.Errorf("lfs needs git-lfs in the image: %w", err)
		}
		if err != nil { // git would replace the node's LFS files with their pointers
			args = args[:2]
			lacksLFS = true
		}
	}

	if moves {
		if err := c.moveFiles(ctx); err != nil {
			return err
		}
	}
	if moves && converts && !lacksLFS { // the job's git writes them again
		if err := c.removeTrackedFiles(ctx); err != nil {
			return err
		}
	}
	if err := c.setSparse(ctx); err != nil {
		return fmt.Errorf("sparse-checkout: %w", err)
	}

	if t.branch != "" {
		args = append(args, "-B", t.branch)
	}
	if _, err := c.git(ctx, append(args, t.start, "--")...); err != nil {
		return err
	}
	if converts && lacksLFS {
		if err := c.convertOtherThanLFS(ctx); err != nil {
			return fmt.Errorf("apply the configuration of the job's git: %w", err)
		}
	}

	switch {
	case !c.submodules:
		return nil
	case moves:
		return c.adoptSubmodules(ctx, lacksLFS)
	}
	return c.fetchSubmodules(ctx)
}

// moveFiles moves the files of the staged checkout, with its index, submodules and LFS objects.
func (c *stepCheckout) moveFiles(ctx context.Context) error {
	from, to := filepath.Join(c.stagedDir, ".git"), filepath.Join(c.dir, ".git")
	if c.reused {
		if err := c.removeTrackedFiles(ctx); err != nil {
			return err
		}
	}

	err := emptyExcept(from, "index", "modules", "lfs")
	for _, module := range moduleDirs(from) { // it replaces that of an earlier checkout
		if old := to + strings.TrimPrefix(module, from); isFile(filepath.Join(old, "HEAD")) {
			err = errors.Join(err, emptyExcept(old, "modules"))
		}
	}
	if err != nil {
		return err
	}

	if err := filetree.Move(c.stagedDir, c.dir); err != nil {
		return err
	}

	c.trustIndex()
	_, err = c.git(ctx, refreshIndex...)
	c.trustIndex()
	return err
}

// trustIndex tells the next git command that no file has changed since the index was written. Otherwise git reads every
// file that was written in the same second. That command writes the index again, with the right time.
func (c *stepCheckout) trustIndex() {
	later := time.Now().Add(time.Second)
	_ = os.Chtimes(filepath.Join(c.dir, ".git", "index"), later, later) // it only saves time
}

// refreshIndex records the attributes that a move has changed. Otherwise git takes the files for modified.
var refreshIndex = []string{"update-index", "-q", "--ignore-submodules", "--refresh"}

// setSparse selects the files of the input "sparse-checkout".
func (c *stepCheckout) setSparse(ctx context.Context) error {
	patterns := filepath.Join(c.dir, ".git", "info", "sparse-checkout")
	switch {
	case len(c.sparse) == 0 && !isFile(patterns):
		return nil
	case len(c.sparse) == 0:
		_, err := c.git(ctx, "sparse-checkout", "disable")
		_, _ = c.git(ctx, "config", "--local", "--unset-all", "extensions.worktreeConfig") // it may not be set
		return err
	case c.cone: // "set" has the option only from git 2.35
		return c.gitAll(ctx, []string{"sparse-checkout", "init", "--cone"}, append([]string{"sparse-checkout", "set"}, c.sparse...))
	}

	if _, err := c.git(ctx, "config", "core.sparseCheckout", "true"); err != nil {
		return err
	}
	old, _ := os.ReadFile(patterns) // only an earlier checkout has it
	text := string(old) + "\n" + strings.Join(c.sparse, "\n") + "\n"
	return errors.Join(os.MkdirAll(filepath.Dir(patterns), 0o777), os.WriteFile(patterns, []byte(text), 0o666))
}

// recursive returns the arguments of a "git submodule" command that applies to the requested levels.
func (c *stepCheckout) recursive(command string, args ...string) []string {
	all := []string{"submodule", "--quiet", command}
	if c.nested {
		all = append(all, "--recursive")
	}
	return append(all, args...)
}

// adoptSubmodules completes the submodules that the node has checked out. Without the filter of git-lfs, a forced
// checkout would replace their LFS files with pointers.
func (c *stepCheckout) adoptSubmodules(ctx context.Context, lacksLFS bool) error {
	complete := "git init --quiet && git config gc.auto 0"
	if c.lfs && !lacksLFS {
		complete += " && git lfs install --local --skip-repo"
	}

	complete += " && git " + strings.Join(refreshIndex, " ") + " && git checkout --quiet --detach"
	if !lacksLFS {
		complete += " --force"
	}

	if c.staged.URL == "" { // those of an upload borrow their objects
		complete += ` && git repack -a -d -q && rm -f "$(git rev-parse --git-path objects/info/alternates)"`
	}
	return c.gitAll(ctx, []string{"submodule", "--quiet", "init"}, c.recursive("sync"), c.recursive("foreach", complete))
}

// fetchSubmodules checks out the submodules from their remotes.
func (c *stepCheckout) fetchSubmodules(ctx context.Context) error {
	update := c.recursive("update", "--init", "--force")
	if c.depth > 0 {
		update = append(update, "--depth="+strconv.Itoa(c.depth))
	}
	return c.gitAll(ctx, c.recursive("sync"), update, c.recursive("foreach", "git config gc.auto 0"))
}
