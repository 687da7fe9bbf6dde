package pipeline

// This file keeps generated jobs from gaining trust. The generator's commands write the file, so its jobs get only the
// access that those commands have, and the access that "generate.allow" lists.

import (
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"
)

// The entries of Generate.Allow that are not capabilities.
const (
	allowConcurrency = "concurrency"
	allowImagePush   = "image-push"
	allowLabels      = "labels"
	allowTrigger     = "trigger"
)

var generateOptions = []string{allowConcurrency, allowImagePush, allowLabels, allowTrigger}

// AllowsPushes reports whether the generated jobs may push images. g may be nil.
func (g *Generate) AllowsPushes() bool { return g != nil && slices.Contains(g.Allow, allowImagePush) }

// AllowsTriggers reports whether the generated jobs may start other builds. g may be nil.
func (g *Generate) AllowsTriggers() bool { return g != nil && slices.Contains(g.Allow, allowTrigger) }

// finishGenerate sets the limits for the jobs that job generates. If job is itself generated, parent is its generator,
// whose labels and limits apply to it. All its keys must have been read.
func (r *reader) finishGenerate(job *Job, decl *jobDecl, parent *Generator) {
	if g := job.Generate; g != nil {
		commands := job.commandsOnly()
		g.Depth, g.Secrets, g.Environment, g.Credentials = 1, commands.storedSecretNames(), job.Environment, job.Credentials
		g.Allow = sortedSet(append(g.Allow, Allowlist(nil).Missing(commands)...))
		if parent != nil {
			g.Depth += parent.Generate.Depth
		}
	}
	if parent == nil {
		return
	}
	if job.Trigger == nil && !parent.lacksLabel(job) {
		job.Labels = maps.Clone(parent.Labels)
	}
	r.checkGeneratedJob(job, decl.entry.at, parent)
}

// commandsOnly returns a copy of the job without its services, expressions, plugins, image builds and skipped steps.
func (j *Job) commandsOnly() *Job {
	commands := *j
	commands.Services, commands.Runtime = nil, nil
	commands.Steps = slices.DeleteFunc(slices.Clone(j.Steps), func(s Step) bool {
		return s.Skip != "" || s.Plugin != nil || s.Build != nil
	})
	return &commands
}

// lacksLabel reports whether job has a label that g does not have.
func (g *Generator) lacksLabel(job *Job) bool {
	for name, value := range job.Labels {
		if own, ok := g.Labels[name]; !ok || own != value {
			return true
		}
	}
	return false
}

// checkGeneratedJob reports everything that a generated job uses and its generator does not have.
func (r *reader) checkGeneratedJob(job *Job, at *yaml.Node, g *Generator) {
	fail := func(problem, fix string) {
		r.errorf(at, "job %s %s, but job %s, which generated it, does not; %s", quote(job.Name), problem, quote(g.Name), fix)
	}
	for _, name := range job.storedSecretNames() {
		if !slices.Contains(g.Generate.Secrets, name) {
			fail("has secret "+name, `list it under that job's "secrets"`)
		}
	}
	if excess := job.Credentials.Excess(g.Generate.Credentials); excess != "" {
		fail("has "+excess, "give it to that job too")
	}
	if job.Environment != "" && job.Environment != g.Generate.Environment {
		fail("has environment "+job.Environment, `set that job's "environment"`)
	}
	// Without the environment, a name could stand for a secret of the repository that the generator does not get, and an
	// ID token would have another subject.
	hasCredentials := len(job.SecretNames()) > 0 || job.Credentials.WantsIDTokens()
	if env := g.Generate.Environment; env != "" && job.Environment == "" && hasCredentials {
		r.errorf(at, `job %s has secrets or ID tokens, so it needs the environment of job %s, which generated it; add "environment: %s"`,
			quote(job.Name), quote(g.Name), env)
	}
	if job.Clone.Merge && !g.Merged {
		fail("has clone.merge", "set it in that job too")
	}
	for _, missing := range g.missingEntries(job) {
		r.errorf(at, `job %s uses %s, which job %s does not allow for the jobs that it generates; `+
			`add it to that job's "generate.allow"`, quote(job.Name), missing, quote(g.Name))
	}
	if job.Generate != nil && job.Generate.Depth > maxGenerateDepth {
		r.errorf(at, "job %s: generated files are nested more than %d levels deep", quote(job.Name), maxGenerateDepth)
	}
}

// missingEntries returns the entries that g.Generate.Allow lacks for a job and for the jobs that it may generate.
func (g *Generator) missingEntries(job *Job) []string {
	needs := Allowlist(nil).Missing(job)
	add := func(needed bool, entry string) {
		if needed {
			needs = append(needs, entry)
		}
	}
	add(job.Concurrency != nil, allowConcurrency)
	add(g.lacksLabel(job), allowLabels)
	add(job.Trigger != nil, allowTrigger)
	for _, build := range job.ImageBuilds() {
		add(build.Push, allowImagePush)
	}
	if job.Generate != nil {
		needs = append(needs, job.Generate.Allow...)
	}
	allowed := Allowlist(g.Generate.Allow)
	return slices.DeleteFunc(sortedSet(needs), func(entry string) bool {
		need, err := ParsePermission(entry)
		covers := func(p Permission) bool { return p.Covers(need) }
		return slices.Contains(allowed, entry) || err == nil && slices.ContainsFunc(allowed.Permissions(), covers)
	})
}
