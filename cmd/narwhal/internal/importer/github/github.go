// Package github converts the workflows of GitHub Actions, Gitea Actions and Forgejo Actions.
//
// Steps, conditions and expressions are kept, because narwhal.yml has them too. The conversion translates the structure
// around them: events, matrices, runners and calls of reusable workflows.
//
// Invariant: an expression is kept with the same value, or it is reported. If the combinations of a matrix differ in a
// key that takes no reference, each group of them gets its own job.
//
// Start reading at Convert. expression.go rewrites the references whose names differ in the output.
package github

import (
	"cmp"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/computed"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/lint"
	"github.com/codepr/narwhal/pipeline"
)

const correctInput = "correct it and import again"

// Recognize reports whether a document looks like a workflow.
func Recognize(doc *source.Node) bool { return doc.Get("on") != nil && doc.Get("jobs").Is(source.Map) }

// converter holds what all workflows of an import share.
type converter struct {
	repo   fs.FS
	out    *draft.Pipeline
	values *computed.Values
	flows  []*flow // without those that only other workflows start
	calls  int     // of reusable workflows, so far
}

// flow is an input file, or one call of a reusable workflow.
type flow struct {
	*converter
	draft.Report // applies to each of its jobs
	in           *workflow.Workflow
	top          *flow // the workflow that an event starts; f itself unless it is called
	caller       *call // nil unless it is called

	triggers   []draft.Condition
	selector   draft.Text          // its value of selectorInput, if there is that input
	env        draft.Env           // the variables that triggers read
	groups     []draft.Concurrency // those that all its jobs hold together
	isOnlyJob  bool                // only one job of the input holds groups
	lintErrors pipeline.Errors     // also those of the local files that it uses
	converted  map[string]*result  // by the job's ID in lower case
}

// Convert merges workflows into one pipeline.
func Convert(repo fs.FS, files []source.File) (*draft.Pipeline, error) {
	p, start := &draft.Pipeline{}, draft.Pos{File: files[0].Name, Line: 1}
	c := &converter{repo: repo, out: p, values: computed.New(p, start)}
	for _, file := range files {
		if len(files) > 1 && !hasContent.Match(file.Data) {
			p.Note(draft.Pos{File: file.Name, Line: 1}, file.Name+" is left out: it has no workflow")
		} else if err := c.read(file); err != nil {
			return nil, err
		}
	}
	all := slices.Clone(c.flows)
	c.flows = slices.DeleteFunc(c.flows, func(f *flow) bool {
		return len(f.in.On) == 1 && f.in.Event("workflow_call") != nil && slices.ContainsFunc(all, f.isCalledBy)
	})
	if len(c.flows) == 1 && fitsLine(c.flows[0].in.Name) {
		p.Name = draft.Lit(c.flows[0].in.Name)
	}
	c.addSelector()
	for _, f := range c.flows {
		f.readEvents()
		f.convert()
	}
	p.ShareEnv(slices.DeleteFunc(slices.Clone(p.Jobs), func(j *draft.Job) bool { return j.Steps == nil }))
	c.values.Finish()
	p.NoteSetup(start)
	return p, nil
}

// hasContent matches a file that has more than comments.
var hasContent = lazyregexp.New(`(?m)^\s*[^#\s]`)

// read adds a workflow. An invalid one becomes a job that fails. The error is for a file that is not YAML.
func (c *converter) read(file source.File) error {
	if _, err := source.Parse(file); err != nil {
		return err
	}
	in, errs := workflow.Read(file.Name, file.Data)
	if errs != nil {
		addErrors(&c.out.AddJob(baseName(file.Name), draft.Pos{File: file.Name, Line: 1}).Report, errs)
		return nil
	}
	f := &flow{converter: c, in: in}
	f.top, c.flows = f, append(c.flows, f)
	errs, _, err := lint.Check(tree{c.repo}, lint.Workflow, []pipeline.Document{{Path: file.Name, Data: file.Data}}, nil)
	if err == nil && len(errs) == 0 {
		c.out.Runnable = append(c.out.Runnable, file.Name)
	}
	f.lintErrors = errs
	return nil
}

// addErrors records errors of the reader, whose messages have the form "cause; fix".
func addErrors(to *draft.Report, errs pipeline.Errors) {
	for _, e := range errs {
		cause, fix, _ := strings.Cut(e.Message, "; ")
		to.Problem(draft.Pos{File: e.File, Line: e.Line}, cause, cmp.Or(fix, correctInput))
	}
}

func (f *flow) convert() {
	if f.in.RunName != "" {
		f.out.Note(f.at(workflow.Pos{}), `"run-name" is left out: a build is shown with its commit message`)
	}
	f.readGroup()
	f.converted = map[string]*result{}
	for i := range f.in.Jobs {
		f.convertJob(&f.in.Jobs[i])
	}
}

// jobName returns the name of a job in the output. It has a prefix if the ID may not be unique.
func (f *flow) jobName(id string) string {
	switch {
	case f.caller != nil:
		return f.caller.name + "-" + id
	case slices.ContainsFunc(f.flows, func(other *flow) bool { return other != f && other.in.Job(id) != nil }):
		return baseName(f.in.Path) + "-" + id
	}
	return id
}

func (f *flow) at(pos workflow.Pos) draft.Pos { return draft.Pos{File: f.in.Path, Line: pos.Line} }

// name returns the value of github.workflow.
func (f *flow) name() string { return cmp.Or(f.top.in.Name, f.top.in.Path) }

// isIn reports whether the workflow is in a forge's directory, such as ".gitea".
func (f *flow) isIn(dir string) bool { return strings.Contains("/"+f.in.Path, "/"+dir+"/") }

// baseName returns a file's name without its directory and extension.
func baseName(name string) string {
	return draft.Slug(strings.TrimSuffix(path.Base(name), path.Ext(name)), "workflow")
}

// tree is the repository as a pipeline.Tree.
type tree struct{ fs.FS }

func (t tree) ReadFile(name string) ([]byte, error) {
	file, err := source.Open(t.FS, name)
	return file.Data, err
}

// ReadDir fails, because lint follows only the paths that a workflow names.
func (tree) ReadDir(string) (map[string]fs.FileMode, error) { return nil, errors.ErrUnsupported }
