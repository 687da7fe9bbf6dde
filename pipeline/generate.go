package pipeline

// This file reads "generate" and the files that such jobs write.

import (
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxGenerateDepth limits how often a generated job can generate jobs in turn.
const maxGenerateDepth = 3

var generateSection = &section{id: "generate", where: `in "generate"`, required: []string{"file"}, fields: []field{
	{"file", text, "The pipeline file that the steps write, relative to the workspace."},
	{"allow", texts, "Further access for the generated jobs: capabilities as for --allow, " +
		"concurrency, image-push, labels or trigger."},
}}

// generate reads a path, or a map with "file" and "allow".
func (r *reader) generate(n *yaml.Node) *Generate {
	g := &Generate{}
	if n.Kind != yaml.MappingNode {
		g.File = r.generatedPath(n, "generate")
		return g
	}
	all, _ := r.fields(n, "generate", generateSection)
	r.requireKeys(n, "generate", all, generateSection)
	for _, e := range all {
		if e.key == "file" {
			g.File = r.generatedPath(e.value, "generate.file")
			continue
		}
		for _, s := range r.names(e.value, "generate.allow") {
			switch p, err := ParsePermission(s.text); {
			case p == sharedDocker:
				r.errorf(s.at, "generate.allow: %s is a setting of a node; write docker", p)
			case err != nil && !slices.Contains(generateOptions, s.text):
				r.errorf(s.at, "generate.allow: %v; other valid entries: %s", err, strings.Join(generateOptions, ", "))
			}
			g.Allow = append(g.Allow, s.text)
		}
	}
	return g
}

func (r *reader) generatedPath(n *yaml.Node, keyPath string) string {
	name, ok := r.line(n, keyPath, maxPathLen)
	if ok && (!isInside(name) || path.Clean(name) == ".") {
		r.errorf(n, "%s: %s: expected a file path relative to the workspace", keyPath, quote(name))
	}
	return name
}

// String describes the file and the capabilities of its jobs. g may be nil.
func (g *Generate) String() string {
	if g == nil {
		return ""
	}
	return "jobs from " + g.File + prefixed(", which may use ", strings.Join(g.Allow, ", "))
}

// Generator is a job that has written a pipeline file.
type Generator struct {
	Name     string   `json:"name"`
	Pipeline string   `json:"pipeline,omitempty"`
	Generate Generate `json:"generate"`
	Source   []byte   `json:"source"` // from PackGenerated
	// Labels are those of the job. The generated jobs inherit them.
	Labels map[string]string `json:"labels,omitempty"`
	// Concurrency is the build-level group of the job, if it has one. The generated jobs stay in it.
	Concurrency *Concurrency `json:"concurrency,omitempty"`
	Merged      bool         `json:"merged,omitempty"` // the build has a merge commit
}

// ReadGenerated is like ReadWithVariables for the file that g wrote. The file may have no jobs. Plan names the jobs
// after g, and rejects those that exceed the limits in g.Generate.
func ReadGenerated(g *Generator, opts Options, variables map[string]string) (*File, error) {
	data, err := UnpackGenerated(g.Source)
	if err != nil {
		return nil, err
	}
	l := newLoader(&Source{})
	if root := l.parse(&sourceFile{name: g.Generate.File, data: data}); root != nil && root.Kind == yaml.MappingNode {
		empty := l.checkGeneratedKeys(root)
		if len(l.errs) > 0 {
			return nil, l.report()
		}
		if empty {
			return &File{files: l.files, generator: g}, nil
		}
	}
	f, err := ReadWithVariables(g.Generate.File, data, opts, variables)
	if err != nil {
		return nil, err
	}
	f.generator = g
	return f, nil
}

// checkGeneratedKeys rejects the top-level keys that only the repository's files can have. It reports whether "jobs"
// is empty.
func (r *reader) checkGeneratedKeys(root *yaml.Node) (empty bool) {
	all, _ := r.entries(root, "top level")
	for _, e := range all {
		switch e.key {
		case "inputs", "schedule", "include":
			r.errorf(e.at, "%q is not allowed in a generated file", e.key)
		case "jobs":
			empty = isNull(e.value) || e.value.Kind == yaml.MappingNode && len(e.value.Content) == 0
		}
	}
	return empty && !hasEntry(all, "steps")
}

// adopt prefixes the names of generated jobs with the generator's, which makes them unique in the build.
func (g *Generator) adopt(jobs []Job) {
	prefix := g.Name + "/"
	for i := range jobs {
		j := &jobs[i]
		j.GeneratedBy, j.Pipeline, j.Name, j.Of = g.Name, g.Pipeline, prefix+j.Name, prefixed(prefix, j.Of)
		for k := range j.Needs {
			j.Needs[k] = prefix + j.Needs[k]
		}
		options := j.NeedOptions
		j.NeedOptions = nil
		for name, need := range options {
			setEntry(&j.NeedOptions, prefix+name, need)
		}
		if j.Concurrency == nil {
			j.Concurrency = g.Concurrency
		}
	}
}

// needOfGenerated returns the options of j's dependency on a job that one of its dependencies generated. The pipeline
// cannot name such a job, so j also runs if it is skipped.
func (j *Job) needOfGenerated(generated *Job) Need {
	need := Need{Optional: true}
	for name, options := range j.NeedOptions {
		if strings.HasPrefix(generated.Name, name+"/") || strings.HasPrefix(generated.Name, name+" (") {
			need.Artifacts, need.NoArtifacts = options.Artifacts, options.NoArtifacts
		}
	}
	return need
}
