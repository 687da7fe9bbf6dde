// Package github converts the workflows of GitHub Actions, Gitea Actions and Forgejo Actions.
//
// Invariants: a value that is unknown during the import reaches a script only as a variable. An expression is either
// evaluated exactly or reported. If the combinations of a matrix need different jobs, each group gets its own job.
//
// Start reading at Convert. eval.go evaluates expressions, and actions.go lists the supported actions.
package github

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/computed"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// Recognize reports whether a document looks like a workflow.
func Recognize(doc *source.Node) bool { return doc.Get("on") != nil && doc.Get("jobs").Is(source.Map) }

// shared is the state that all workflows of an import have in common.
type shared struct {
	repo          fs.FS
	out           *draft.Pipeline
	computed      *computed.Values
	localCalls    int // of actions and reusable workflows
	scenarioCount int
}

// workflow is an input file, or one call of a reusable workflow.
type workflow struct {
	draft.Report // applies to each of its jobs
	file         source.File
	doc          *source.Node
	in           *actionlint.Workflow
	syntax       []*actionlint.Error
	*shared
	text   string // of the file and the local files that it uses, in lower case
	name   string // the value of github.workflow
	alone  bool   // no other workflow starts builds
	caller *call  // nil unless another workflow calls this one

	triggers   []trigger
	mergeQueue bool
	inputs     map[string]*actionlint.DispatchInput
	converted  map[string][]*draft.Job // by the ID of the job, in lower case
	gates      map[string]*gate        // by the ID of the job, in lower case
	callees    map[string]*workflow    // by the ID of the calling job, in lower case
}

// Convert merges workflows into one pipeline.
func Convert(repo fs.FS, files []source.File) (*draft.Pipeline, error) {
	p := &draft.Pipeline{}
	state := &shared{repo: repo, out: p, computed: computed.New(p, draft.Pos{File: files[0].Name, Line: 1})}
	all, err := state.parseAll(files)
	if err != nil {
		return nil, err
	}
	for _, w := range all {
		w.alone = len(all) == 1
		w.readTriggers()
	}
	selectWorkflow(p, all)
	for _, w := range all {
		if name := strings.TrimSpace(stringValue(w.in.Name)); w.alone && fitsMatrix(name) {
			p.Name = draft.Lit(name)
		}
		if w.in.RunName != nil {
			p.Note(w.at(w.in.RunName.Pos), `"run-name" is left out: a build is shown with its commit message`)
		}
		w.convertJobs()
	}
	state.computed.Finish()
	return p, nil
}

// parseAll returns the workflows, without the reusable ones that are converted for each of their calls instead.
func (s *shared) parseAll(files []source.File) ([]*workflow, error) {
	var parsed []*workflow
	for _, file := range files {
		if len(files) > 1 && onlyComments(file) {
			s.out.Note(draft.Pos{File: file.Name, Line: 1}, file.Name+" is left out: it has no workflow")
			continue
		}
		w := &workflow{shared: s, file: file}
		if err := w.parse(); err != nil {
			return nil, err
		}
		w.text, w.name = strings.ToLower(w.localText(file, map[string]bool{})), cmp.Or(stringValue(w.in.Name), w.id())
		parsed = append(parsed, w)
	}
	return slices.DeleteFunc(slices.Clone(parsed), func(w *workflow) bool {
		return len(w.in.On) == 1 && w.callEvent() != nil &&
			slices.ContainsFunc(parsed, func(other *workflow) bool { return other.calls(w) })
	}), nil
}

func onlyComments(file source.File) bool {
	return !slices.ContainsFunc(fields(draft.Lit(string(file.Data)), "\n"), func(line draft.Text) bool {
		return line[0] != '#'
	})
}

func (w *workflow) jobs() []*actionlint.Job {
	return inOrder(w.in.Jobs, func(j *actionlint.Job) *actionlint.Pos { return j.Pos })
}

func (w *workflow) convertJobs() {
	w.converted, w.gates, w.callees = map[string][]*draft.Job{}, map[string]*gate{}, map[string]*workflow{}
	for _, in := range w.jobs() {
		w.convertJob(in)
	}
	if len(w.in.Jobs) == 0 {
		w.reportSyntax(&w.Report, func(string) bool { return true })
		w.out.Add(w.Report)
	}
}

func (w *workflow) parse() (err error) {
	docs, err := source.Parse(w.file) // also limits the expansion of aliases
	if err != nil {
		return err
	}
	invalid := func(line int, cause string) error {
		return draft.Problem{Pos: draft.Pos{File: w.file.Name, Line: line}, Cause: cause,
			Fix: "correct it and import again"}
	}
	if len(docs) > 1 {
		return invalid(docs[1].Pos.Line, "a workflow must be one YAML document")
	}
	defer func() {
		if p := recover(); p != nil {
			err = invalid(1, fmt.Sprintf("the workflow cannot be parsed: %v", p))
		}
	}()
	w.doc = docs[0]
	if w.in, w.syntax = actionlint.Parse(w.file.Data); w.in == nil {
		return invalid(w.syntax[0].Line, w.syntax[0].Message)
	}
	return nil
}

// reportSyntax reports the parser's errors, if applies accepts the ID of their job. The ID is empty outside the jobs.
func (w *workflow) reportSyntax(to *draft.Report, applies func(id string) bool) {
	for _, e := range w.syntax {
		var id string
		if top := entryAt(w.doc, e.Line); top != nil && top.Key == "jobs" && entryAt(top, e.Line) != nil {
			id = entryAt(top, e.Line).Key
		}
		if applies(id) {
			to.Problem(draft.Pos{File: w.file.Name, Line: e.Line}, e.Message, "correct it and import again")
		}
	}
}

// entryAt returns the last entry of a map that starts in or before a line.
func entryAt(n *source.Node, line int) (entry *source.Node) {
	for _, item := range n.Items {
		if item.At().Line <= line {
			entry = item
		}
	}
	return entry
}

func (w *workflow) at(pos *actionlint.Pos) draft.Pos {
	if pos == nil {
		return draft.Pos{File: w.file.Name, Line: 1}
	}
	return draft.Pos{File: w.file.Name, Line: pos.Line}
}

// id returns the file's name without its directory and extension.
func (w *workflow) id() string {
	return draft.Slug(strings.TrimSuffix(path.Base(w.file.Name), path.Ext(w.file.Name)), "workflow")
}

// onGitHub returns false for a workflow of Gitea or Forgejo.
func (w *workflow) onGitHub() bool {
	return !strings.Contains(w.file.Name, ".gitea/") && !strings.Contains(w.file.Name, ".forgejo/")
}

func (s *shared) hasFile(name string) bool {
	_, err := fs.Stat(s.repo, name)
	return err == nil
}

// mentions reports whether the workflow, or a local file that it uses, contains one of the texts. They must be in
// lower case.
func (w *workflow) mentions(texts ...string) bool { return containsAny(w.text, texts...) }

// inOrder returns the values of one of actionlint's maps in the order of the file.
func inOrder[T any](m map[string]T, pos func(T) *actionlint.Pos) []T {
	var all []T
	for _, key := range slices.Sorted(maps.Keys(m)) {
		all = append(all, m[key])
	}
	slices.SortStableFunc(all, func(a, b T) int {
		return cmp.Or(cmp.Compare(pos(a).Line, pos(b).Line), cmp.Compare(pos(a).Col, pos(b).Col))
	})
	return all
}
