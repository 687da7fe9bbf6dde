package nativecheckout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/codepr/narwhal/internal/lib/filetree"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// Mover runs the checkout steps of one job, in the supervisor.
type Mover struct {
	Job *steps.Job
	// Mask hides a value in the job's log.
	Mask func(value string)
	// Git runs git in a directory. It returns exec.ErrNotFound if the job has no git.
	Git func(ctx context.Context, dir string, env []string, args ...string) error

	mu          sync.Mutex // steps of narwhal.yml can run in parallel
	loaded      bool
	unused      []Staged
	credentials map[string]string // the files with a token, by the directory of their checkout
}

// knownInputs lists the inputs of the action, up to version 7.
var knownInputs = strings.Fields(`repository ref token ssh-key ssh-known-hosts ssh-strict ssh-user persist-credentials
	path clean filter sparse-checkout sparse-checkout-cone-mode fetch-depth fetch-tags show-progress lfs submodules
	set-safe-directory github-server-url allow-unsafe-pr-checkout`)

// Run implements steps.Hooks.Native.
func (m *Mover) Run(ctx context.Context, step *steps.NativeStep) (handled bool, err error) {
	if !workflow.IsCheckout(step.Uses) {
		return false, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	in := inputs{step.Inputs}
	dir, err := destination(step.GitHub.Get("workspace").String(), in.text("path"))
	if err != nil {
		return true, err
	}
	if err := m.removeCredentials(dir); err != nil { // git would send the old token along with the new one
		return true, err
	}
	r, reason := parseRequest(step.Uses, in, step.GitHub)
	var staged Staged
	if reason == "" {
		if staged, reason, err = m.take(r); err != nil {
			return true, err
		}
	}
	if reason != "" {
		if _, ok := m.Job.Actions[step.Uses]; !ok {
			return true, fmt.Errorf("the step needs the action %s, because %s; the action is not available, "+
				"and the log of the plan job says if it was rejected", step.Uses, reason)
		}
		step.Printf("running the action, because %s", reason)
		return false, nil
	}
	for name := range in.Fields() {
		if !slices.Contains(knownInputs, strings.ToLower(name)) {
			step.Printf("warning: actions/checkout has no input %q", name)
		}
	}
	if err := m.checkOut(ctx, step, r, staged, dir); err != nil {
		return true, fmt.Errorf("check out %s: %w", r.sha, err)
	}
	step.Outputs["ref"], step.Outputs["commit"] = r.refOutput, r.sha
	step.Printf("checked out %s in %s", strings.TrimSpace(r.ref+" "+r.sha), dir)
	return true, nil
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

// take removes the checkout for a request from the unused ones. If there is none, reason says why.
func (m *Mover) take(r request) (s Staged, reason string, err error) {
	if !m.loaded && m.Job.Checkout != "" {
		if m.unused, err = readList(m.Job.Checkout); err != nil {
			return s, "", fmt.Errorf("read the list of staged checkouts: %w", err)
		}
		m.loaded = true
	}
	i := bestFit(m.unused, r)
	if i < 0 {
		return s, "its inputs were not known when the job was planned", nil
	}
	s = m.unused[i]
	m.unused = slices.Delete(m.unused, i, i+1)
	if s.Error != "" {
		return s, "the node could not stage the checkout: " + s.Error, nil
	}
	return s, "", nil
}

func (m *Mover) checkOut(ctx context.Context, step *steps.NativeStep, r request, s Staged, dir string) error {
	in, from := inputs{step.Inputs}, filepath.Join(m.Job.Checkout, s.Dir)
	git := func(args ...string) error { return m.Git(ctx, dir, step.Env, args...) }
	if err := arrange(filepath.Join(from, ".git"), r, s, originURL(s.URL, step.GitHub)); err != nil {
		return err
	}
	if err := prepare(dir, in.flag("clean", true), len(r.sha), git); err != nil {
		return err
	}
	if err := filetree.Move(from, dir); err != nil {
		return err
	}
	if err := makeSparse(in, git); errors.Is(err, exec.ErrNotFound) {
		step.Printf("warning: sparse-checkout needs git in the image, so all files are checked out")
	} else if err != nil {
		return fmt.Errorf("sparse-checkout: %w", err)
	}
	token := cmp.Or(in.text("token"), step.GitHub.Get("token").String())
	if token == "" || !in.flag("persist-credentials", true) {
		return nil
	}
	step.Post = func(context.Context) error { return m.removeCredentials(dir) }
	return m.storeCredentials(dir, s.Dir, step.GitHub.Get("server_url").String(), token)
}

// emptyTrees holds the ID of git's empty tree, by the length of an ID.
var emptyTrees = map[int]string{
	40: "4b825dc642cb6eb9a060e54bf8d69288fbee4904",
	64: "6ef19b41225c5369f1c104d45d8d85efa9b057b53b14b4b9b939dd74decc5321",
}

// prepare creates dir or empties it. Without clean, an earlier checkout keeps its untracked files.
func prepare(dir string, clean bool, idLength int, git func(args ...string) error) error {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return os.MkdirAll(dir, 0o777)
	}
	if info, err := os.Lstat(filepath.Join(dir, ".git")); !clean && err == nil && info.IsDir() {
		// Without git, the files of the earlier commit stay. The new ones replace those with the same names.
		if err := git("read-tree", "-u", "--reset", emptyTrees[idLength]); err != nil && !errors.Is(err, exec.ErrNotFound) {
			return fmt.Errorf("remove the files of the earlier checkout: %w", err)
		}
		return os.RemoveAll(filepath.Join(dir, ".git"))
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}

// makeSparse removes the files that the input "sparse-checkout" does not select.
func makeSparse(in inputs, git func(args ...string) error) error {
	var patterns []string
	for line := range strings.Lines(in.text("sparse-checkout")) {
		if line = strings.TrimSpace(line); line != "" {
			patterns = append(patterns, line)
		}
	}
	if len(patterns) == 0 {
		return nil
	}
	mode := "--no-cone"
	if in.flag("sparse-checkout-cone-mode", true) {
		mode = "--cone"
	}
	if err := git("sparse-checkout", "init", mode); err != nil { // "set" has these options only from git 2.35
		return err
	}
	return git(append([]string{"sparse-checkout", "set"}, patterns...)...)
}
