// Package gitlab converts GitLab CI files.
//
// A job becomes one job, or one for each group of its rules that sets different variables, dependencies or
// allow_failure. Stages become "needs". The invariant is that of package importer.
//
// Start reading at Convert. merge.go resolves include, extends and !reference, and rules.go decides when jobs run.
package gitlab

import (
	"io/fs"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/computed"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// maxJobs is the number of jobs after which the conversion stops. narwhal accepts 256, and the output may have
// two more.
const maxJobs = 254

// Recognize reports whether a document looks like a GitLab CI file.
func Recognize(doc *source.Node) bool {
	hasScript := func(n *source.Node) bool { return n.Get("script") != nil }
	return doc.Get("stages") != nil || doc.Get("include") != nil && doc.Get("jobs") == nil && doc.Get("steps") == nil ||
		doc.Is(source.Map) && slices.ContainsFunc(doc.Items, hasScript)
}

// converter holds what all jobs share.
type converter struct {
	source.Reader // records in the pipeline's report
	repo          fs.FS
	pipeline      *draft.Pipeline
	values        *computed.Values
	root          *source.Node
	included      []string
	budget        int // the number of values that extends and !reference may still produce
	stages        []string
	defaults      []*source.Node
	workflow      []variant
	jobs          []*job
	hasDotenv     bool     // a job has a dotenv report
	tested        []string // the variables that conditions read
	// shellRunners has the runners that are known to have the shell executor, and foundShellRunners those that this
	// pass has detected. See host.go.
	shellRunners, foundShellRunners []string
}

// Convert converts files to one pipeline. Several files are merged, as if one file included them all.
func Convert(repo fs.FS, files []source.File) (*draft.Pipeline, error) {
	c, err := convertFiles(repo, files, nil)
	if err == nil && c.foundShellRunners != nil { // they also change the jobs that were converted before
		c, err = convertFiles(repo, files, c.foundShellRunners)
	}
	if err != nil {
		return nil, err
	}
	return c.pipeline, nil
}

func convertFiles(repo fs.FS, files []source.File, shellRunners []string) (*converter, error) {
	p, start := &draft.Pipeline{}, draft.Pos{File: files[0].Name, Line: 1}
	c := &converter{
		Reader: source.Reader{Report: &p.Report}, repo: repo, pipeline: p, values: computed.New(p, start),
		budget: 1_000_000, shellRunners: shellRunners,
	}
	for _, file := range files {
		doc, err := c.load(file)
		if err != nil {
			return nil, err
		}
		c.root = merge(c.root, doc)
	}
	c.hasDotenv = hasKey(c.root, "dotenv")
	c.tested = testedVariables(c.root, false)
	for _, n := range c.globalKeys() {
		if strings.HasPrefix(n.Key, ".") {
			continue
		}
		if len(p.Jobs) > maxJobs || c.budget < 0 {
			c.Problem(n.At(), "the pipeline is too large, so the jobs from "+draft.Quote(n.Key)+" on are left out",
				"narwhal runs up to 256 jobs; remove some and import again")
			break
		}
		c.addJobs(n)
	}
	c.linkJobs()
	var jobs []*draft.Job
	for _, j := range c.jobs {
		jobs = append(jobs, j.out)
	}
	p.ShareEnv(jobs)
	c.values.Finish()
	p.Note(start, `commands get only the variables in "env" and "secrets"; `+
		"add any predefined or CI/CD variables that your scripts and tools read")
	p.NoteSetup(start)
	return c, nil
}

// globalKeys reads the top-level keywords, and returns the other keys, which are jobs and templates.
func (c *converter) globalKeys() []*source.Node {
	f := c.Fields(c.root)
	f.Take("include")
	f.Take("variables")
	c.stages = []string{"build", "test", "deploy"}
	if stages := f.Take("stages", "types"); !stages.IsNull() {
		c.stages = c.Strings(&source.Node{Kind: source.List, Items: c.resolve(c.Reader, stages, 0).Flat()})
	}
	c.stages = slices.Concat([]string{".pre"}, slices.DeleteFunc(c.stages, func(s string) bool {
		return s == ".pre" || s == ".post"
	}), []string{".post"})
	c.defaults = slices.Clone(c.Entries(f.Take("default")))
	for _, key := range []string{"image", "services", "cache", "before_script", "after_script"} {
		if n := f.Take(key); n != nil {
			c.defaults = append(c.defaults, n)
		}
	}
	workflow := c.Fields(c.resolve(c.Reader, f.Take("workflow"), 0))
	workflow.Ignore("narwhal names a build after its commit", "name")
	workflow.Ignore(`to cancel outdated builds, set "concurrency"`, "auto_cancel")
	c.workflow = c.newScope(c.Reader, "", c.globalVariables()).workflowVariants(workflow.Take("rules"))
	workflow.Close()
	return f.Rest()
}

func (c *converter) globalVariables() []*source.Node {
	return c.Entries(c.resolve(c.Reader, c.root.Get("variables"), 0))
}

// addJobs converts one job of the input.
func (c *converter) addJobs(n *source.Node) {
	if !n.Is(source.Map) {
		c.Unknown(n)
		return
	}
	var report draft.Report
	r := source.Reader{Report: &report}
	definition := c.withDefaults(r, c.resolve(r, c.extend(r, n, 0), 0))
	inherited := slices.DeleteFunc(slices.Clone(c.globalVariables()), func(v *source.Node) bool {
		return !inherits(r, definition, "variables", v.Key)
	})
	own := r.Entries(definition.Get("variables"))
	count := len(c.jobs)
	for i, workflow := range c.workflow {
		variables := slices.Concat(inherited, workflow.variables, own)
		for _, v := range c.newScope(r, n.Key, variables).withMatrix(definition).jobVariants(definition, workflow) {
			c.convert(n, definition, v, slices.Concat(variables, v.variables))
		}
		if i == len(c.workflow)-1 && len(c.jobs) == count {
			r.Note(n.At(), "the conditions of "+draft.Quote(n.Key)+" match no build")
			c.convert(n, definition, variant{}, variables)
		}
	}
	for _, j := range c.jobs[count:] {
		j.out.Add(report)
		if len(report.Problems) > 0 { // the conditions may be wrong, so the job must fail in every build
			j.out.When, j.out.If = nil, ""
		}
	}
}

// withDefaults returns a job with the keys of "default" that it does not have itself.
func (c *converter) withDefaults(r source.Reader, n *source.Node) *source.Node {
	out := *n
	out.Items = slices.Clone(n.Items)
	for _, d := range c.defaults {
		if out.Get(d.Key) == nil && n.Get("trigger") == nil && inherits(r, n, "default", d.Key) {
			out.Items = append(out.Items, c.resolve(r, d, 0))
		}
	}
	return &out
}

// inherits reports whether a job inherits a default or a global variable.
func inherits(r source.Reader, job *source.Node, kind, name string) bool {
	n := job.Get("inherit").Get(kind)
	if n.Is(source.List) {
		return slices.Contains(r.Strings(n), name)
	}
	return n.IsNull() || r.Bool(n)
}
