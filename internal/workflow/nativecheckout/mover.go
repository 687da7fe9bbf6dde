package nativecheckout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// Mover runs the checkout steps of one job, in the supervisor.
type Mover struct {
	Job *steps.Job
	// Mask hides a value in the job's log.
	Mask func(value string)
	// Git runs git in a directory, and returns its output. It returns exec.ErrNotFound if the job has no git.
	Git func(ctx context.Context, dir string, env []string, args ...string) (string, error)
	// Mounted is true if the job has a view of a staged checkout. Nothing has then changed the owners of the staged files.
	Mounted bool
	// Restored is true while the workspace is the one that a job of narwhal.yml has started with. It has caches and
	// artifacts, so the first checkout of the repository there cleans it only on request.
	Restored bool

	mu     sync.Mutex // steps of narwhal.yml can run in parallel
	loaded bool
	unused []Staged

	tokens     tokenStore
	checkedOut atomic.Pointer[string]
}

// knownInputs lists the inputs of the action, up to version 7.
var knownInputs = strings.Fields(`repository ref token ssh-key ssh-known-hosts ssh-strict ssh-user persist-credentials
	path clean filter sparse-checkout sparse-checkout-cone-mode fetch-depth fetch-tags show-progress lfs submodules
	set-safe-directory github-server-url allow-unsafe-pr-checkout`)

// Run implements steps.Hooks.Native. It prefers a staged checkout, then the action, and then the job's git.
func (m *Mover) Run(ctx context.Context, step *steps.NativeStep) (handled bool, err error) {
	if !jobspec.IsCheckout(step.Uses) {
		return false, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()

	c, err := m.newCheckout(step)
	if err != nil {
		return true, err
	}
	if err := m.applyRule(c); err != nil {
		return true, err
	}
	if err := m.tokens.reset(c.dir, c.server); err != nil { // git would send the old token along with the new one
		return true, err
	}

	_, hasAction := m.Job.Actions[step.Uses]
	canRunAction := hasAction && c.token != "" // it requires one, also for a public repository
	reason := m.take(c, canRunAction)
	if reason != "" && c.keepsCommit {
		if c.rule.Fixed && len(m.Job.OwnRef.Commits) > 0 {
			return true, fmt.Errorf("the rollback cannot check out the commit that an earlier job has pushed, because %s; "+
				"push a commit that reverts the change", reason)
		}
		c.requestBuildCommit()
	}

	switch {
	case reason == "":
	case !canRunAction && !c.hasKey && !mayRunForkCode(c.request, step.GitHub) && c.hasGit(ctx):
		step.Printf("fetching with the job's git, because %s", reason)
	case hasAction:
		step.Printf("running the action, because %s", reason)
		if c.buildCommit != "" && !c.keepsCommit {
			step.Check = func(ctx context.Context) error { return m.checkResultOfAction(ctx, c) }
		}
		return false, nil
	default:
		return true, fmt.Errorf("the step needs the action %s, because %s; the action is not available, "+
			"and the log of the plan job says if it was rejected", step.Uses, reason)
	}
	return true, m.checkOut(ctx, c)
}

func (m *Mover) newCheckout(step *steps.NativeStep) (*stepCheckout, error) {
	if !m.loaded && m.Job.Checkout != "" {
		var err error
		if m.unused, err = readList(m.Job.Checkout); err != nil {
			return nil, fmt.Errorf("read the list of staged checkouts: %w", err)
		}
		m.loaded = true
	}

	in := inputs{step.Inputs, newest}
	workspace := step.GitHub.Get("workspace").String()
	dir, err := destination(workspace, in.text("path"))
	if err != nil {
		return nil, err
	}

	c := &stepCheckout{request: parseRequest(step.Uses, step.Inputs, step.GitHub), step: step, run: m.Git, dir: dir}
	if m.Restored && c.isOwn && dir == workspace {
		c.clean = in.flag("clean", false)
		m.Restored = false
	}

	c.created = CreatedCommits(append(m.Dirs(), workspace))
	c.origin = c.server + "/" + c.repo
	if c.isOwn {
		c.origin = originURL(m.Job.CloneURL, step.GitHub)
	}

	c.token = cmp.Or(in.text("token"), step.GitHub.Get("token").String())
	if c.token != "" {
		m.Mask(Login(c.token))
	}
	return c, nil
}

// destination returns the directory that the input "path" names.
func destination(workspace, path string) (string, error) {
	dir := filepath.Join(workspace, path)
	if filepath.IsAbs(path) {
		dir = filepath.Clean(path)
	}
	if rel, err := filepath.Rel(workspace, dir); err != nil || !filepath.IsLocal(rel) {
		return "", fmt.Errorf("the path %s is outside the workspace %s; use a relative path", dir, workspace)
	}
	return dir, nil
}

// take gives c one of the unused checkouts. If none fits, it returns the reason.
func (m *Mover) take(c *stepCheckout, canRunAction bool) (reason string) {
	want, reason := sourceOf(c.request, c.step.GitHub)
	if reason != "" {
		return reason
	}
	if want.lacksRefs && canRunAction {
		return "it needs the branches and tags of the fork"
	}

	i := bestFit(m.unused, want)
	if i < 0 && want.OwnRef { // the plan of an earlier state version has only the build's commit
		atBuild := want.atBuildCommit(c.step.GitHub)
		needsOtherCommit := c.rule.Fixed && (c.buildCommit != atBuild.sha || len(c.rule.Commits) > 0)
		if !needsOtherCommit {
			i = bestFit(m.unused, atBuild)
		}
	}
	if i < 0 {
		return "its inputs were not known when the job was planned"
	}
	s := m.unused[i]
	m.unused = slices.Delete(m.unused, i, i+1)
	if s.Error != "" {
		return "the node could not stage the checkout: " + s.Error
	}

	c.staged = &s
	c.mounted = m.Mounted
	c.follows = want.Ref != "" && !c.keepsCommit
	c.stagedDir = filepath.Join(m.Job.Checkout, s.Dir)
	return ""
}

// checkOut runs a step without the action.
func (m *Mover) checkOut(ctx context.Context, c *stepCheckout) error {
	step := c.step
	for name := range step.Inputs.Fields() {
		if !slices.Contains(knownInputs, strings.ToLower(name)) {
			step.Printf("warning: actions/checkout has no input %q", name)
		}
	}

	sha, err := c.create(ctx, m.Job.Temp)
	if err != nil {
		m.recordRefusal(err)
		return fmt.Errorf("check out %s of %s: %w", cmp.Or(c.commit, c.ref, "the default branch"), c.repo, err)
	}

	if c.namesOwnRef {
		m.recordCheckout(sha)
	}

	step.Outputs["ref"] = c.ref
	step.Outputs["commit"] = sha
	step.Printf("checked out %s in %s", strings.TrimSpace(c.ref+" "+sha), c.dir)
	if c.token == "" || !c.keepsToken {
		return nil
	}

	step.Post = func(context.Context) error { return m.tokens.reset(c.dir, c.server) }
	return m.tokens.store(c, m.Job.Temp)
}

// ReplaceTokens applies replacer to the files in which checkout steps have stored a token, also with the action.
func (m *Mover) ReplaceTokens(replacer *strings.Replacer) error {
	files, _ := filepath.Glob(filepath.Join(m.Job.Temp, tokenFilePrefix+"*.config")) // the pattern is valid
	for dir := range m.tokens.checkouts() {
		files = append(files, configFiles(dir)...)
	}

	var err error
	for _, file := range files {
		err = errors.Join(err, editFile(file, replacer.Replace))
	}
	return err
}

// RemoveTokens deletes the tokens of all checkouts. A job that is stopped may not reach its post steps.
func (m *Mover) RemoveTokens() (err error) {
	for dir, server := range m.tokens.checkouts() {
		err = errors.Join(err, m.tokens.reset(dir, server))
	}
	return err
}
