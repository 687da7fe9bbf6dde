// Package woodpecker converts the files of Woodpecker and of Drone, from which Woodpecker was forked. Both had the
// same format until Drone 1.0, with the steps under "pipeline".
//
// A workflow, which Drone calls a pipeline, becomes a job. The invariant is that of package importer.
//
// Start reading at Convert. substitution.go and variables.go handle ${…}, and image_build.go the Docker plugins.
package woodpecker

import (
	"io/fs"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/computed"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// System is the CI system that a file was written for.
type System string

// The systems.
const (
	Woodpecker System = "Woodpecker"
	Drone      System = "Drone"
)

// Recognize reports whether a document looks like a file of the system.
func (s System) Recognize(doc *source.Node) bool {
	if s == Drone {
		return doc.Get("kind").Is(source.Scalar)
	}
	steps := doc.Get("steps")
	if steps == nil {
		steps = doc.Get("pipeline")
	}
	return steps != nil && doc.Get("kind") == nil && slices.ContainsFunc(steps.Items, func(step *source.Node) bool {
		return step.Get("image") != nil
	})
}

// converter holds what all workflows share.
type converter struct {
	system        System
	repo          fs.FS
	pipeline      *draft.Pipeline
	values        *computed.Values
	substitutions substitutions
	workflows     []*workflow
	crons         []string // the names of cron jobs in conditions
	deploys       bool     // a condition names the event of deployments
	// releases and closes are true if a condition names the event of a release, or of a closed pull request.
	releases, closes bool
}

// Convert converts files to one pipeline.
func (s System) Convert(repo fs.FS, files []source.File) (*draft.Pipeline, error) {
	start := draft.Pos{File: files[0].Name, Line: 1}
	c := &converter{system: s, repo: repo, pipeline: &draft.Pipeline{}}
	c.values = computed.New(c.pipeline, start)
	docs, err := c.load(files)
	if err != nil {
		return nil, err
	}
	c.declareDeployments(docs)
	c.findActivities(docs)
	for _, doc := range docs {
		c.document(doc)
	}
	c.linkWorkflows()
	var jobs []*draft.Job
	for _, w := range c.workflows {
		jobs = append(jobs, w.job)
	}
	c.pipeline.ShareEnv(jobs)
	c.values.Finish()
	c.pipeline.Note(start, "commands get only the variables of "+string(s)+` that are in "env"; `+
		"add any others that your scripts read")
	c.pipeline.NoteSetup(start)
	return c.pipeline, nil
}

func (c *converter) document(doc *source.Node) {
	kind := doc.Get("kind")
	switch strings.ToLower(kind.Text()) {
	case "":
		name := workflowName(doc.Pos.File)
		if strings.EqualFold(name, string(c.system)) || doc.Pos.File == source.Stdin {
			name = "build"
		}
		c.addWorkflow(name, doc)
	case "pipeline":
		c.addWorkflow(c.substitutions.unmask(doc.Get("name").Text()), doc)
	case "signature":
		c.pipeline.Note(kind.At(), "the signature is left out: narwhal does not sign pipelines")
	case "secret":
		c.pipeline.Note(kind.At(), "the source of the secret "+draft.Quote(doc.Get("name").Text())+
			" is left out: narwhal stores its secrets itself")
	default:
		c.pipeline.Problem(kind.At(), "a document of kind "+draft.Quote(kind.Text())+" cannot be converted",
			`import the pipelines that it stands for; "drone jsonnet" and "drone starlark" print them`)
	}
}

// addWorkflow adds one job with the workflow's matrix. If that cannot have the same meaning, because the values are
// pasted into the file, it adds a job for each combination.
func (c *converter) addWorkflow(name string, doc *source.Node) {
	var report draft.Report
	m := c.readMatrix(source.Reader{Report: &report}, doc.Get("matrix"))
	w := c.convert(name, name, doc, m.references())
	w.job.Add(report)
	if len(m.combinations) == 0 || len(report.Problems) > 0 {
		return
	}
	if m.plain() && len(w.job.Problems) == 0 {
		w.job.Matrix = m.Matrix
		return
	}
	c.pipeline.Jobs, c.workflows = c.pipeline.Jobs[:len(c.pipeline.Jobs)-1], c.workflows[:len(c.workflows)-1]
	for _, combination := range m.combinations {
		title := name
		var values draft.Env
		for _, pair := range combination {
			title += " " + pair.Value.String()
			values.Set(pair.Name, pair.Value)
		}
		c.convert(name, title, doc, values)
	}
}
