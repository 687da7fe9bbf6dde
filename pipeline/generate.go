package pipeline

// This file reads "generate" and the files that such jobs write.

import (
	"path"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

const (
	// maxGenerateDepth limits how often a generated job can generate jobs in turn.
	maxGenerateDepth = 3
	// allowTrigger is the entry of "generate.allow" that permits trigger jobs.
	allowTrigger = "trigger"
)

var generateSection = &section{id: "generate", where: `in "generate"`, required: []string{"file"}, fields: []field{
	{"file", text, "The pipeline file that the steps write, relative to the workspace."},
	{"allow", texts, "Capabilities that the generated jobs may use although this job does not, as for --allow, or trigger."},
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
			if _, err := ParsePermission(s.text); err != nil && s.text != allowTrigger {
				r.errorf(s.at, "generate.allow: %v", err)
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

// finishGenerate records what the jobs that job generates may use, and checks job against its own generator, which may
// be nil. All its keys must have been read.
func (r *reader) finishGenerate(job *Job, decl *jobDecl, parent *Generator) {
	if g := job.Generate; g != nil {
		g.Depth, g.Secrets, g.Environment = 1, job.activeSecretNames(), job.Environment
		g.Allow = sortedSet(append(g.Allow, Allowlist(nil).Missing(job)...))
		if parent != nil {
			g.Depth += parent.Generate.Depth
		}
	}
	if parent != nil {
		r.checkGeneratedJob(job, decl.entry.at, parent)
	}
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
	// Concurrency is the build-level group of the job, if it has one. The generated jobs stay in it.
	Concurrency *Concurrency `json:"concurrency,omitempty"`
	Merged      bool         `json:"merged,omitempty"` // the build has a merge commit
}

// ReadGenerated is like ReadWithVariables for the file that g wrote. The file may have no jobs. Plan names the jobs
// after g, and rejects those that use a secret, an environment or a capability that g does not have.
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

// checkGeneratedJob reports everything that a generated job uses and its generator does not have.
func (r *reader) checkGeneratedJob(job *Job, at *yaml.Node, g *Generator) {
	fail := func(problem, fix string) {
		r.errorf(at, "job %s %s, but job %s, which generated it, does not; %s", quote(job.Name), problem, quote(g.Name), fix)
	}
	for _, name := range job.SecretNames() {
		if !slices.Contains(g.Generate.Secrets, name) {
			fail("has secret "+name, `list it under that job's "secrets"`)
		}
	}
	if job.Environment != "" && job.Environment != g.Generate.Environment {
		fail("has environment "+job.Environment, `set that job's "environment"`)
	}
	// Without the environment, a name could stand for a secret of the repository that the generator does not get.
	if env := g.Generate.Environment; env != "" && job.Environment == "" && len(job.SecretNames()) > 0 {
		r.errorf(at, `job %s has secrets, so it needs the environment of job %s, which generated it; add "environment: %s"`,
			quote(job.Name), quote(g.Name), env)
	}
	if job.Clone.Merge && !g.Merged {
		fail("has clone.merge", "set it in that job too")
	}
	for _, missing := range missingPermissions(job, g.Generate.Allow) {
		fail("uses "+missing, `add it to that job's "generate.allow"`)
	}
	if job.Generate != nil && job.Generate.Depth > maxGenerateDepth {
		r.errorf(at, "job %s: generated files are nested more than %d levels deep", quote(job.Name), maxGenerateDepth)
	}
}

// missingPermissions returns the entries that allowed lacks for a job and for the jobs that it may generate.
func missingPermissions(job *Job, allowed Allowlist) Allowlist {
	needs := Allowlist(nil).Missing(job)
	if job.Generate != nil {
		needs = slices.Clone(job.Generate.Allow) // includes the job's own
	}
	if job.Trigger != nil {
		needs = append(needs, allowTrigger)
	}
	return slices.DeleteFunc(needs, func(entry string) bool {
		need, err := ParsePermission(entry)
		covers := func(p Permission) bool { return p.Covers(need) }
		return slices.Contains(allowed, entry) || err == nil && slices.ContainsFunc(allowed.Permissions(), covers)
	})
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
