package pipeline

// This file reads "reuse", and selects the files that its paths match.

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Reuse lets a job take the result of an earlier job that passed with the same inputs.
type Reuse struct {
	// Paths selects the job's input files, with the syntax of "when.path". It is empty only if the job has no checkout.
	Paths []string `json:"paths,omitempty"`
}

const reusePathsKey = "reuse.paths"

var reuseSection = &section{id: "reuse", where: `in "reuse"`, required: []string{"paths"}, fields: []field{
	{"paths", either(text, texts), "Globs of all files in the repository that the job reads."},
}}

// reuse reads a map with "paths", or false.
func (r *reader) reuse(n *yaml.Node) *Reuse {
	if n.Kind != yaml.MappingNode {
		if n.Kind != yaml.ScalarNode || lowerBoolean(n.Value) != "false" {
			r.errorf(n, `reuse: expected the files that the job reads, as in {paths: [src/, go.mod]}, or false`)
		}
		return nil
	}
	all, _ := r.fields(n, "reuse", reuseSection)
	r.requireKeys(n, "reuse", all, reuseSection)
	reuse := &Reuse{}
	for _, e := range all {
		if !isEmptyList(e.value) {
			reuse.Paths = r.globs(e.value, reusePathsKey)
		}
	}
	return reuse
}

func isEmptyList(n *yaml.Node) bool { return n.Kind == yaml.SequenceNode && len(n.Content) == 0 }

// checkReuse rejects "reuse" if it would be unsafe for the job. All other keys of the job must have been read.
func (r *reader) checkReuse(job *Job, f *File, decl *jobDecl) {
	if job.Reuse == nil || job.Trigger != nil { // checkTriggerJob rejects the key
		return
	}
	isReuse := func(e entry) bool { return e.key == "reuse" }
	if i := slices.IndexFunc(f.top.settings, isReuse); i >= 0 && f.top.body != nil && f.top.body.key == "jobs" {
		r.errorf(f.top.settings[i].at, `"reuse" cannot be a default for all jobs; set it in each job, or use "extends"`)
		return
	}
	settings := slices.Concat(decl.settings, f.top.settings)
	e := settings[slices.IndexFunc(settings, isReuse)]
	conflict := reuseConflict(job)
	if r.scope.expressions.readsBuild {
		conflict = "an expression reads github or runner, which narwhal cannot compare; use env.NARWHAL_… there"
	}
	if conflict != "" {
		r.errorf(e.at, `reuse: %s; remove "reuse", or move that part to another job`, conflict)
	}
	for _, paths := range r.merged(e.value, "reuse") {
		if paths.key == "paths" && isEmptyList(paths.value) && !job.Clone.Skip {
			r.errorf(paths.value, `%s: list the files that the job reads, or set "clone: {skip: true}"`, reusePathsKey)
		}
	}
}

// reuseConflict describes an effect of the job that a reused result would omit, or an input that narwhal cannot
// compare. It returns "" if there is none.
func reuseConflict(job *Job) string {
	if job.Environment != "" {
		return `a job with "environment" must run to deploy`
	}
	if c := job.Credentials; c != nil && (c.WantsIDTokens() || len(c.Vault) > 0) {
		return "a job with ID tokens or secrets in Vault has inputs elsewhere that narwhal cannot compare"
	}
	for i := range job.Steps {
		switch s := &job.Steps[i]; {
		case s.Skip != "":
		case s.When.Manual:
			return "step " + quote(s.Name) + " is manual, and a reused result would skip its approval"
		case s.Plugin != nil:
			return "step " + quote(s.Name) + " is a plugin, which can read the commit and act outside the job"
		case s.runtimeKey() != "":
			return "step " + quote(s.Name) + " has " + quote(s.runtimeKey()) + ", which can read the commit and act outside the job"
		case s.Build != nil:
			return "step " + quote(s.Name) + " builds an image, and narwhal cannot compare its base images"
		}
	}
	for h := range job.HostAccesses() {
		if h.Docker || h.Privileged || len(h.Volumes) > 0 {
			return `a job with "docker", "privileged" or "volumes" has inputs on the host that narwhal cannot compare`
		}
	}
	return ""
}

// Select reports for each of the repository's files whether Paths selects it. unmatched lists the patterns that match
// no file, except for exclusions.
func (r *Reuse) Select(files []string) (selected []bool, unmatched []string) {
	selected = make([]bool, len(files))
	if len(r.Paths) > 0 && isExclusion(r.Paths[0]) {
		selected = slices.Repeat([]bool{true}, len(files))
	}
	for _, pattern := range r.Paths {
		include, matched := !isExclusion(pattern), false
		for _, glob := range pathGlobs([]string{pattern}) {
			matches := globMatcher(strings.TrimPrefix(glob, "!"))
			for i, file := range files {
				if matches(file) {
					selected[i], matched = include, true
				}
			}
		}
		if include && !matched {
			unmatched = append(unmatched, pattern)
		}
	}
	return selected, unmatched
}

// globMatcher returns a function that is equivalent to matchGlob, and faster for many names: it first compares the
// literal text at both ends of the glob.
func globMatcher(glob string) func(name string) bool {
	first := strings.IndexAny(glob, "*?")
	if first < 0 {
		return func(name string) bool { return name == glob }
	}
	prefix := glob[:first]
	suffix := strings.TrimPrefix(glob[strings.LastIndexAny(glob, "*?")+1:], "/") // "**/" can match nothing
	return func(name string) bool {
		return strings.HasPrefix(name, prefix) && strings.HasSuffix(name, suffix) &&
			(glob[first:] == "**" || matchGlob(glob, name))
	}
}

// String describes the input files. r may be nil.
func (r *Reuse) String() string {
	switch {
	case r == nil:
		return ""
	case len(r.Paths) == 0:
		return "no input files"
	}
	return "input files " + strings.Join(r.Paths, ", ")
}
