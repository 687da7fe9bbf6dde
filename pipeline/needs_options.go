package pipeline

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// readNeeds reads the jobs in a "needs" list, and which of them are optional. The names of artifacts may contain
// references, so needOptions reads them later for each instance.
func (r *reader) readNeeds(decl *jobDecl, needs entry) {
	items, _ := r.items(needs.value, "needs")
	for _, item := range items {
		if item.Kind != yaml.MappingNode {
			decl.needs = append(decl.needs, r.lines([]*yaml.Node{item}, "needs", maxPackage)...)
			continue
		}
		all, ok := r.fields(item, "needs", needSection)
		if ok {
			r.requireKeys(item, "needs", all, needSection)
		}
		job, optional := r.needTarget(all)
		if job.at == nil {
			continue
		}
		decl.needs = append(decl.needs, job)
		if optional {
			decl.optionalNeeds = append(decl.optionalNeeds, job.text)
		}
	}
	if slices.ContainsFunc(items, func(n *yaml.Node) bool { return n.Kind == yaml.MappingNode }) {
		decl.settings = append(decl.settings, needs)
	}
}

// needTarget reads the "job" and "optional" of an entry of "needs". Neither may contain references. job is the zero
// value if it is missing or invalid.
func (r *reader) needTarget(all []entry) (job posString, optional bool) {
	r.withScope(nil, func() {
		for _, e := range all {
			switch e.key {
			case "job":
				if name, ok := r.line(e.value, "needs.job", maxPackage); ok {
					job = posString{name, e.value}
				}
			case "optional":
				r.boolean(&optional, e.value, "needs.optional")
			}
		}
	})
	return job, optional
}

// needOptions returns the options of the entries of "needs" that have any, by job name.
func (r *reader) needOptions(n *yaml.Node) map[string]Need {
	options := make(map[string]Need)
	items, _ := r.items(n, "needs")
	for _, item := range items {
		if item.Kind != yaml.MappingNode {
			continue
		}
		all, _ := r.fields(item, "needs", needSection)
		job, optional := r.needTarget(all)
		need := Need{Optional: optional}
		for _, e := range all {
			if e.key == "artifacts" {
				r.neededArtifacts(&need, e.value)
			}
		}
		if need.Optional || need.NoArtifacts || len(need.Artifacts) > 0 {
			options[job.text] = need
		}
	}
	if len(options) == 0 {
		return nil
	}
	return options
}

// neededArtifacts reads the "artifacts" of an entry of "needs": a boolean or a list of names.
func (r *reader) neededArtifacts(need *Need, n *yaml.Node) {
	const keyPath = "needs.artifacts"
	if n.Kind != yaml.SequenceNode {
		const expected = "true, false or a list of names such as [dist]"
		s, ok := r.scalar(n, keyPath, expected)
		if s = lowerBoolean(s); ok && s != "true" && s != "false" {
			r.errorf(n, "%s: expected %s, found %s", keyPath, expected, quote(s))
		}
		need.NoArtifacts = s == "false"
		return
	}
	items, _ := r.items(n, keyPath)
	if len(items) > maxJobs {
		r.errorf(items[maxJobs], "%s: too many entries; the limit is %d", keyPath, maxJobs)
		return
	}
	need.NoArtifacts = len(items) == 0
	for _, item := range items {
		if name, ok := r.artifactName(item, keyPath); ok && !slices.Contains(need.Artifacts, name) {
			need.Artifacts = append(need.Artifacts, name)
		}
	}
}

// checkNeededArtifacts reports each artifact that a job selects and its dependency does not declare. It ignores
// dependencies that are skipped or absent.
func (r *reader) checkNeededArtifacts(f *File, p *Pipeline) {
	declared := make(map[string]map[string]bool) // names of artifacts, by the declared name of their job
	for i := range p.Jobs {
		j := &p.Jobs[i]
		if j.Skip != "" || j.Deferred != nil || j.Generate != nil { // the names may not be known yet
			continue
		}
		if declared[j.DeclaredName()] == nil {
			declared[j.DeclaredName()] = make(map[string]bool)
		}
		for _, name := range j.Artifacts.names() {
			declared[j.DeclaredName()][name] = true
		}
	}
	for _, decl := range f.jobs {
		for i := range p.Jobs {
			if j := &p.Jobs[i]; len(j.NeedOptions) > 0 && j.Skip == "" && j.DeclaredName() == decl.name {
				for _, need := range decl.needs {
					r.checkArtifactNames(need, j.NeedOptions[need.text].Artifacts, declared[need.text])
				}
			}
		}
	}
}

func (r *reader) checkArtifactNames(need posString, selected []string, declared map[string]bool) {
	if strings.HasSuffix(need.at.Value, "/*") {
		return // only some jobs of that pipeline may have the artifacts
	}
	for _, name := range selected {
		if declared == nil || declared[name] || r.tooManyErrors() {
			continue
		}
		hint := `give its artifacts a "name"`
		if len(declared) > 0 {
			hint = "it has " + joinNames(slices.Sorted(maps.Keys(declared)))
		}
		r.errorf(need.at, "needs: job %s has no artifact named %s; %s", quote(need.text), quote(name), hint)
	}
}

// String lists the options that differ from the default.
func (n Need) String() string {
	var all []string
	if n.Optional {
		all = append(all, "optional")
	}
	switch {
	case n.NoArtifacts:
		all = append(all, "no artifacts")
	case len(n.Artifacts) > 0:
		all = append(all, "artifacts "+strings.Join(n.Artifacts, ", "))
	}
	return strings.Join(all, "; ")
}
