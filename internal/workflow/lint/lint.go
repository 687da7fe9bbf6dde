// Package lint checks workflows and actions for `narwhal lint`, together with the local files that they use.
//
// Invariant: it reads only the given tree, and checks each file once. Actions and workflows of other repositories are
// not checked.
//
// Start reading at Check.
package lint

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/obstacles"
	"github.com/codepr/narwhal/internal/workflow/plan"
	"github.com/codepr/narwhal/pipeline"
)

// Check returns the errors and warnings of files of one kind, and of the local actions and workflows that they use.
// An error is a mistake, or a feature that narwhal cannot run. err is an error of the tree.
func Check(tree pipeline.Tree, kind Kind, files []pipeline.Document, s Settings) (errs, warnings pipeline.Errors, err error) {
	c := newChecker(tree, s)
	for _, file := range files {
		if kind == Action {
			c.action(file, func() bool { return false })
		} else if c.skipped.Reason(file.Path) == "" {
			c.workflow(file)
		}
	}
	c.add(slices.DeleteFunc(c.planned, c.errs.hasMessage), slices.DeleteFunc(c.plannedWarnings, c.warnings.hasMessage))
	return c.errs.sorted(), c.warnings.sorted(), c.err
}

type checker struct {
	rules
	tree           pipeline.Tree
	seen           map[string]bool // by path
	dockerfiles    map[string]bool // the actions that have a Dockerfile, by path
	errs, warnings byFile
	// These are from the trial plans, which repeat some messages with a less exact position.
	planned, plannedWarnings pipeline.Errors
	err                      error
}

func newChecker(tree pipeline.Tree, s Settings) *checker {
	return &checker{
		rules: s.parse(), tree: tree,
		seen: map[string]bool{}, dockerfiles: map[string]bool{}, errs: byFile{}, warnings: byFile{},
	}
}

// byFile keeps the messages of each file apart, so that a file with many does not hide those of the others.
type byFile map[string]pipeline.Errors

func (b byFile) add(list ...pipeline.Error) {
	for _, e := range list {
		b[e.File] = append(b[e.File], e)
	}
}

func (b byFile) hasMessage(e pipeline.Error) bool {
	return slices.ContainsFunc(b[e.File], func(other pipeline.Error) bool { return other.Message == e.Message })
}

func (b byFile) sorted() (all pipeline.Errors) {
	for _, file := range slices.Sorted(maps.Keys(b)) {
		all = append(all, workflow.Sorted(b[file])...)
	}
	return all
}

func (c *checker) add(errs, warnings pipeline.Errors) {
	c.errs.add(errs...)
	c.warnings.add(warnings...)
}

// visit reports whether a file has not been checked yet.
func (c *checker) visit(name string) (first bool) {
	first = !c.seen[name]
	c.seen[name] = true
	return first
}

// open returns the first of some files that exists.
func (c *checker) open(names ...string) (file pipeline.Document, ok bool) {
	for _, name := range names {
		data, err := c.tree.ReadFile(name)
		if err == nil {
			return pipeline.Document{Path: name, Data: data}, true
		}
		if !errors.Is(err, fs.ErrNotExist) {
			c.err = err
		}
	}
	return file, false
}

func (c *checker) workflow(file pipeline.Document) {
	if !c.visit(file.Path) {
		return
	}
	w, errs := workflow.Read(file.Path, file.Data)
	if errs != nil {
		c.errs.add(errs...)
		return
	}

	here := c.withoutSkippedJobs(w)
	c.add(here.Unsupported())
	c.warnings.add(here.ForeignRunners(c.hasRule)...)

	errs, warnings := plan.Check(w, c.tree, c.runners)
	c.planned = append(c.planned, errs...)
	c.plannedWarnings = append(c.plannedWarnings, warnings...)

	for _, job := range here.Jobs {
		c.hostedSteps(file.Path, job.Steps)
		c.jobObstacles(w, &job)
		c.allowedUses(file.Path, &workflow.Step{Pos: job.KeyPos["uses"], Uses: job.Uses})
		c.steps(file.Path, job.Steps, func() bool { return w.HasEngine(&job) })
		if name, ok := localPath(job.Uses); ok {
			if called, ok := c.open(name); ok { // the planner reports a missing file
				c.workflow(called)
			}
		}
	}
}

// action checks an action. hasEngine reports whether the first job that uses it has a Docker engine.
func (c *checker) action(file pipeline.Document, hasEngine func() bool) {
	if !c.visit(file.Path) {
		return
	}
	a, errs := workflow.ReadAction(file.Path, file.Data)
	if errs != nil {
		c.errs.add(errs...)
		return
	}
	c.add(a.Unsupported())
	c.hostedSteps(file.Path, a.Steps)
	c.obstacles(file.Path, obstacles.Job{Steps: a.Steps, HostEngine: hasEngine()})
	_, hasImage := a.RegistryImage()
	c.dockerfiles[file.Path] = a.Image != "" && !hasImage
	c.steps(file.Path, a.Steps, hasEngine)
}

// steps checks the steps in a file that use Docker or a local action.
func (c *checker) steps(name string, steps []workflow.Step, hasEngine func() bool) {
	c.docker(name, steps, func() bool { return c.grants(pipeline.CapEngine) || c.grants(pipeline.CapDocker) || hasEngine() })
	c.scripts(name, steps)
	for _, step := range steps {
		c.allowedUses(name, &step)

		dir, ok := localPath(step.Uses)
		if !ok {
			continue
		}
		if file, ok := c.open(path.Join(dir, ActionFiles[0]), path.Join(dir, ActionFiles[1])); ok {
			c.action(file, hasEngine)
			if c.dockerfiles[file.Path] {
				c.dockerfile(name, &step)
			}
		} else if _, ok := c.open(path.Join(dir, workflow.DockerfileNames[0]), path.Join(dir, workflow.DockerfileNames[1])); ok {
			c.dockerfile(name, &step)
		} else {
			c.warnings.add(atStep(name, &step,
				fmt.Sprintf("uses: %.100q has no action.yml; correct the path, unless an earlier step creates it", step.Uses)))
		}
	}
}

// localPath returns the path that "uses" names in the file's own repository.
func localPath(text string) (name string, ok bool) {
	uses, err := jobspec.ParseUses(text)
	return uses.Path, err == nil && (uses.Local || uses.Self)
}
