package pipeline

// This file warns if merging makes a file affect more, or less, than it appears to. A file without jobs only provides
// defaults and templates, so those get no warnings.

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxIncludeWork bounds the values that are compared for these warnings.
const maxIncludeWork = 1 << 20

// includedJobs is an included file that defines jobs.
type includedJobs struct {
	file    string
	tree    *yaml.Node      // merged with the files that it includes
	defines map[string]bool // the names of the jobs in tree
}

// addJobs records an included file that defines jobs.
func (l *loader) addJobs(file string, tree *yaml.Node) {
	in := includedJobs{file: file, tree: tree, defines: make(map[string]bool)}
	for _, job := range pairs(childOf(tree, "jobs")) {
		in.defines[job.key] = definesJob(job)
	}
	l.withJobs = append(l.withJobs, in)
}

// definesJob reports whether an entry of "jobs" defines a job. Any other entry changes a job of another file.
func definesJob(e entry) bool {
	return !isTemplate(e.key) && hasKey(e.value, "steps", "extends", "trigger")
}

// childOf returns the value of a key in a rewritten map, or an empty node.
func childOf(n *yaml.Node, key string) *yaml.Node {
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return n.Content[i+1]
		}
	}
	return &yaml.Node{}
}

func findEntry(all []entry, key string) (entry, bool) {
	if i := slices.IndexFunc(all, func(e entry) bool { return e.key == key }); i >= 0 {
		return all[i], true
	}
	return entry{}, false
}

func hasJobs(tree *yaml.Node) bool {
	return slices.ContainsFunc(pairs(childOf(tree, "jobs")), definesJob)
}

// warnIncludes checks the top-level keys of the included files that have jobs. root is the pipeline's final tree.
func (l *loader) warnIncludes(root *yaml.Node) {
	jobs := pairs(childOf(root, "jobs"))
	warned := make(map[*yaml.Node]bool) // a file is part of each file that includes it
	if len(jobs) > maxJobs {            // already an error
		return
	}
	for _, in := range l.withJobs {
		others := slices.DeleteFunc(slices.Clone(jobs), func(job entry) bool { return in.defines[job.key] })
		for _, e := range pairs(in.tree) {
			file, _ := l.files.locate(e.at)
			shared := l.repeated[file.name] && file.name != in.file // other files ask for these defaults too
			if e.key == "name" || e.key == "jobs" || !topSection.has(e.key) || warned[e.at] || shared {
				continue
			}
			if job, ok := l.firstAffected(e, childOf(root, e.key), others); ok {
				warned[e.at] = true
				l.warnf(e.at, "%s: this top-level key also applies to job %s (%s); %s",
					short(e.key), quote(job.key), l.files.position(job.at), scopeAdvice(e.key))
			}
		}
		l.warnReplacedDefault(in, root, "when")
		l.warnReplacedDefault(in, root, "image")
	}
}

func scopeAdvice(key string) string {
	if key == "schedule" || key == "concurrency" {
		return "to limit it to this file's jobs, make each file a pipeline in .narwhal/; otherwise move it to the main file"
	}
	return "move it into this file's jobs, or to a file without jobs if it is meant for all"
}

// firstAffected returns the first of jobs that gets some part of the top-level entry e. final is the value of e's key
// after all files have been merged.
func (l *loader) firstAffected(e entry, final *yaml.Node, jobs []entry) (entry, bool) {
	kept, parts := l.partsOf(e.key, final), l.partsOf(e.key, e.value)
	maps.DeleteFunc(parts, func(name string, part *yaml.Node) bool { return !sharesNode(part, kept[name]) })
	for _, job := range jobs {
		if l.includeWork > maxIncludeWork || len(parts) == 0 {
			break
		}
		if l.affects(e.key, parts, job) {
			return job, true
		}
	}
	return entry{}, false
}

// affects reports whether parts of a top-level value make a difference to a job. A part does not if the job overrides
// it, or if a file that defines the job has the same value.
func (l *loader) affects(key string, parts map[string]*yaml.Node, job entry) bool {
	if hasKey(job.value, "trigger") && !slices.Contains([]string{"when", "env", "concurrency", "schedule"}, key) {
		return false // it runs on no node
	}
	parts = maps.Clone(parts)
	l.includeWork += len(parts)
	if l.overrides(job, key, parts[""]) {
		own := l.partsOf(key, childOf(job.value, key))
		maps.DeleteFunc(parts, func(name string, _ *yaml.Node) bool { return name == "" || own[name] != nil })
	}
	for _, in := range l.withJobs {
		if in.defines[job.key] {
			own := l.partsOf(key, childOf(in.tree, key))
			maps.DeleteFunc(parts, func(name string, part *yaml.Node) bool { return own[name] != nil && sameTree(own[name], part) })
		}
	}
	return len(parts) > 0
}

// overrides reports whether a job has its own value for a top-level key. In a directory of pipelines, a different "when"
// does not override a top-level condition on the commit; see pipelineSkip.
func (l *loader) overrides(job entry, key string, top *yaml.Node) bool {
	if key == "when" && l.source.Dir != "" && top.Kind != yaml.ScalarNode {
		return sameTree(top, childOf(job.value, key))
	}
	return hasKey(job.value, key)
}

// partsOf returns the parts of a setting that a job can override separately, by name. If it can only override the whole
// value, that has the name "".
func (l *loader) partsOf(key string, value *yaml.Node) map[string]*yaml.Node {
	l.includeWork += len(value.Content)
	parts := make(map[string]*yaml.Node)
	switch {
	case key == "secrets":
		for _, n := range value.Content {
			parts[n.Value] = n
		}
	case mergedSettings[key] && value.Kind == yaml.MappingNode:
		for _, e := range pairs(value) {
			parts[e.key] = e.value
		}
	default:
		parts[""] = value
	}
	return parts
}

// sharesNode reports whether merged is n, or is a map that has kept one of n's values. merged may be nil.
func sharesNode(n, merged *yaml.Node) bool {
	const maxKeys = 16 // more than any valid setting has
	all := pairs(n)
	return n == merged || merged != nil && slices.ContainsFunc(all[:min(len(all), maxKeys)], func(e entry) bool {
		return childOf(merged, e.key) == e.value
	})
}

// warnReplacedDefault reports a top-level key that no longer applies to the jobs of its own file.
func (l *loader) warnReplacedDefault(in includedJobs, root *yaml.Node, key string) {
	own, ok := findEntry(pairs(in.tree), key)
	final := childOf(root, key)
	if file, _ := l.files.locate(childOf(in.tree, key)); !ok || file.name != in.file || sameTree(own.value, final) {
		return
	}
	for _, job := range pairs(childOf(root, "jobs")) {
		if in.defines[job.key] && !l.overrides(job, key, own.value) {
			l.warnf(own.at, "%s: the top-level value at %s replaces this one, also for job %s; move it into this file's jobs",
				key, l.files.position(final), quote(job.key))
			return
		}
	}
}

// extendedNames returns the names that the entries of "jobs" extend.
func extendedNames(jobs *yaml.Node) map[string]bool {
	names := make(map[string]bool)
	for _, job := range pairs(jobs) {
		for _, parent := range asList(childOf(job.value, "extends")) {
			names[parent.Value] = true
		}
	}
	return names
}

// warnSameTemplate reports two definitions of one template, unless the second looks like an adjustment of the first.
// bothExtend is true if each of the merged files extends it.
func (m merger) warnSameTemplate(name string, base, over *yaml.Node, bothExtend bool) {
	first, _ := m.files.locate(base)
	second, _ := m.files.locate(over)
	if len(m.warnings) == maxErrors || first.name == second.name || sameTree(base, over) {
		return
	}

	switch {
	case bothExtend, m.siblings && m.definesJobs(first.name) && m.definesJobs(second.name):
		m.warnf(over, "template %s is also defined at %s, and the jobs of both files get the merged one; rename one",
			quote(name), m.files.position(base))
	case m.siblings && hasKey(base, "steps") && hasKey(over, "steps"):
		m.warnf(over, "template %s is also defined at %s, and these steps replace those; rename one",
			quote(name), m.files.position(base))
	}
}

// warnSameName reports two definitions of one job. withSteps names the entries of "jobs" that have steps.
func (m merger) warnSameName(name string, base, over *yaml.Node, withSteps map[string]bool) {
	bothDefine := definesJob(entry{key: name, value: base}) && definesJob(entry{key: name, value: over})
	switch {
	case len(m.warnings) == maxErrors || sameTree(base, over):
	case bothDefine && m.siblings:
		m.warnf(over, "job %s is also defined at %s, and the two are merged into one job; rename one to run both",
			quote(name), m.files.position(base))
	case bothDefine && bringsSteps(over, withSteps):
		m.warnf(over, "job %s is also defined at %s, and the two are merged into one job; rename one to run both, "+
			"or make that one a template and extend it", quote(name), m.files.position(base))
	}
}

// definesJobs reports whether an included file defines jobs.
func (l *loader) definesJobs(file string) bool {
	return slices.ContainsFunc(l.withJobs, func(in includedJobs) bool { return in.file == file })
}

// bringsSteps reports whether a job, or a job that it extends directly, has steps or a trigger.
func bringsSteps(job *yaml.Node, withSteps map[string]bool) bool {
	return hasKey(job, "steps", "trigger") ||
		slices.ContainsFunc(asList(childOf(job, "extends")), func(parent *yaml.Node) bool { return withSteps[parent.Value] })
}

// warnReplacedList reports top-level steps or schedules that replace those of an included file.
func (m merger) warnReplacedList(key string, base, over *yaml.Node) {
	if len(over.Content) == 0 || sameTree(base, over) {
		return
	}
	switch key {
	case "steps":
		m.warnf(over, `steps: these replace the steps at %s; to run both, put each in a job under "jobs"`, m.files.position(base))
	case "schedule":
		m.warnf(over, "schedule: this list replaces the one at %s; put all entries in one list", m.files.position(base))
	}
}

// foreignJobs holds the entries of "jobs" in the files of other repositories.
type foreignJobs struct {
	defined map[string]bool // by name
	changes []entry         // the entries that change a job of another file
}

// add records the entries of one file, without those of the files that it includes.
func (f *foreignJobs) add(root *yaml.Node) {
	for _, job := range pairs(childOf(root, "jobs")) {
		if definesJob(job) {
			f.defined[job.key] = true
		} else if !isTemplate(job.key) {
			f.changes = append(f.changes, job)
		}
	}
}

// warnForeignChanges reports the entries with which another repository changes a job of the pipeline's own files.
// Neither the job nor the include shows such a change.
func (l *loader) warnForeignChanges() {
	for _, job := range l.foreign.changes {
		if !l.foreign.defined[job.key] && len(l.warnings) < maxErrors {
			l.warnf(job.at, "this file of another repository changes job %s, which it does not define; "+
				"rename the job, or make this entry a template and extend it", quote(job.key))
		}
	}
}

// warnUnpinned reports the ref of an include if it is a tag, and the including file was selected by a commit SHA.
func (l *loader) warnUnpinned(at *yaml.Node, parent location, ref string) {
	if isFullSHA(parent.ref) && !isFullSHA(ref) {
		l.warnf(at, "include.ref: this file is included by a commit SHA, but moving the tag %s can still change the "+
			"pipeline; use a commit SHA here too", quote(ref))
	}
}

func isFullSHA(ref string) bool {
	return (len(ref) == 40 || len(ref) == 64) && strings.Trim(ref, "0123456789abcdefABCDEF") == ""
}
