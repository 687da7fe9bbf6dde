package steps

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/pipeline"
)

// unsupportedError is returned for an action that GitHub can run, but narwhal cannot.
type unsupportedError struct{ error }

// action is an action with the place of its files.
type action struct {
	*workflow.Action
	root string // of its repository
	dir  string
}

// place returns the root of the repository that has a step's action, or "" if the job lacks it. local is set if that
// is the workspace, whose files can change.
func (r *runner) place(s *step) (root string, local bool) {
	switch owner := s.list.owner; {
	case s.source.Self && owner != nil && owner.action.root != r.Workspace:
		return owner.action.root, false
	case r.job.Actions[s.Uses] != "":
		return r.job.Actions[s.Uses], false
	case s.source.Local:
		return r.Workspace, true
	}
	return "", false
}

// load reads a step's action, unless an earlier stage has.
func (r *runner) load(s *step) error {
	root, local := r.place(s)
	switch {
	case s.action != nil:
		return nil
	case s.source.Docker != "":
		s.action = &action{Action: workflow.DockerAction(s.Uses)}
		return nil
	case root == "":
		return fmt.Errorf("%s was not fetched, because the job's plan does not have it; if a step creates the local "+
			"action that uses it, commit that action to the repository", s.Uses)
	}
	a := &action{root: root, dir: filepath.Join(root, s.source.Path)}
	file, err := r.read(a, s.source.Path, local)
	if errors.Is(err, fs.ErrNotExist) {
		a.Action, err = withoutActionFile(a.dir, local)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.Uses, err)
	}
	if a.Using == "composite" {
		if s.inner, err = r.newList(s, file, a.Steps); err != nil {
			return err
		}
	}
	s.action = a
	return nil
}

// read sets a.Action from the file in a.dir, whose path in its repository is name. It returns the file's path if the
// action is local.
func (r *runner) read(a *action, name string, local bool) (file string, err error) {
	if a.Action = r.actions[a.dir]; a.Action != nil {
		return "", nil
	}
	var data []byte
	for _, base := range [...]string{"action.yml", "action.yaml"} {
		file = path.Join(name, base)
		if data, err = readActionFile(filepath.Join(a.dir, base)); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if err != nil {
		return "", err
	}
	var errs pipeline.Errors
	if a.Action, errs = workflow.ReadAction(file, data); len(errs) > 0 {
		return "", errs[0]
	}
	if errs, _ = a.Unsupported(); len(errs) > 0 {
		return "", unsupportedError{errs[0]}
	}
	if local {
		return file, nil
	}
	r.actions[a.dir] = a.Action
	return "", nil
}

func readActionFile(path string) ([]byte, error) {
	const limit = 4 << 20 // more than the reader accepts
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // opened read-only
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	return io.ReadAll(io.LimitReader(file, limit))
}

// withoutActionFile returns the action in a directory that has no action.yml, or explains why there is none.
func withoutActionFile(dir string, local bool) (*workflow.Action, error) {
	for _, name := range workflow.DockerfileNames {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return workflow.DockerAction(name), nil
		}
	}
	if local {
		return nil, fmt.Errorf("%s has no action.yml; run actions/checkout before a local action, and check its path", dir)
	}
	return nil, errors.New("there is no action.yml at that path of the repository; check the path and the version")
}
