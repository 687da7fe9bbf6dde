package pipeline

import (
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// This file combines the pipelines of a directory into one File, and so into one build. Each job keeps the top-level
// settings and the inputs of its own file, and is named PIPELINE/JOB.

// outlineDir reads the structure of all pipelines in the source's directory. It returns nil if one cannot be loaded.
func (l *loader) outlineDir(opts Options) *File {
	f := newFile(opts)
	complete, count := true, 0
	for _, doc := range l.source.Files {
		root := l.load(doc)
		if root == nil {
			complete = false
			if l.stopped {
				break
			}
			continue
		}
		l.pipeline = l.nameOfPipeline(f, doc.Path, root)
		part := l.outline(root, opts)
		part.pipeline = l.pipeline
		l.addPipeline(f, part)
		for _, decl := range part.jobs {
			if count += len(decl.instances); count > maxJobs {
				l.errorf(decl.entry.at, "too many jobs in all pipelines after expanding matrices; the limit is %d", maxJobs)
				return nil
			}
		}
	}
	if !complete {
		return nil
	}
	for _, decl := range f.jobs {
		qualifyNeeds(decl, f.jobs)
	}
	l.checkNeeds(f.jobs)
	return f
}

// nameOfPipeline returns the name of a pipeline file without its extension.
func (l *loader) nameOfPipeline(f *File, file string, root *yaml.Node) string {
	name := strings.TrimSuffix(path.Base(file), path.Ext(file))
	if !isJobName(name) {
		l.errorf(root, "invalid pipeline name %s; rename the file to up to %d letters, digits and _ . -", quote(name), maxJobName)
	}
	for _, other := range f.pipelines {
		if strings.EqualFold(other.pipeline, name) {
			l.errorf(root, "%s also defines the pipeline %s; rename one of the files", l.files.position(other.root), quote(name))
		}
	}
	return name
}

// addPipeline adds the jobs, inputs and schedules of one pipeline to f.
func (l *loader) addPipeline(f, part *File) {
	f.pipelines = append(f.pipelines, part)
	for _, decl := range part.jobs {
		decl.file, decl.name = part, part.pipeline+"/"+decl.name
		for i := range decl.instances {
			decl.instances[i].name = part.pipeline + "/" + decl.instances[i].name
		}
	}
	f.jobs = append(f.jobs, part.jobs...)
	if part.top.inputs != nil {
		f.Inputs = l.mergeInputs(f.Inputs, part.Inputs, part.top.inputs.at)
		if f.top.inputs == nil {
			f.top.inputs = part.top.inputs
		}
	}
	for _, s := range part.Schedules {
		s.Pipeline = part.pipeline
		f.Schedules = append(f.Schedules, s)
	}
	if len(f.Schedules) > maxSchedules && part.top.schedule != nil {
		l.errorf(part.top.schedule.at, "schedule: too many entries in all pipelines; the limit is %d", maxSchedules)
	}
}

// mergeInputs adds the inputs of a pipeline to those of the earlier ones. A build has one value for each name.
func (l *loader) mergeInputs(all, more []Input, at *yaml.Node) []Input {
	for _, in := range more {
		i := slices.IndexFunc(all, func(other Input) bool { return other.Name == in.Name })
		if i < 0 {
			all = append(all, in)
			continue
		}
		if in.Description = all[i].Description; !reflect.DeepEqual(in, all[i]) {
			l.errorf(at, "inputs: another pipeline declares %s differently; use the same type, default, options and "+
				`"required", or rename one`, quote(in.Name))
		}
	}
	if len(all) > maxInputs {
		l.errorf(at, "inputs: too many entries in all pipelines; the limit is %d", maxInputs)
	}
	return all
}

// qualifyNeeds replaces the names in a job's "needs" with full names, and PIPELINE/* with the jobs of that pipeline.
func qualifyNeeds(decl *jobDecl, jobs []*jobDecl) {
	written, optional := decl.needs, decl.optionalNeeds
	decl.needs, decl.optionalNeeds = nil, nil
	for _, need := range written {
		names := []string{decl.qualify(need.text)}
		if len(decl.needs) < maxJobs { // otherwise there are duplicates, which are errors
			names = decl.namesOf(need.text, jobs)
		}
		for _, name := range names {
			decl.needs = append(decl.needs, posString{name, need.at})
		}
		if slices.Contains(optional, need.text) && len(decl.optionalNeeds) < maxJobs {
			decl.optionalNeeds = append(decl.optionalNeeds, names...)
		}
	}
}

// namesOf returns the full names of the jobs that an entry of decl's "needs" refers to. It returns at least one name,
// which may be unknown.
func (decl *jobDecl) namesOf(need string, jobs []*jobDecl) (names []string) {
	if name, wildcard := strings.CutSuffix(need, "/*"); wildcard {
		for _, other := range jobs {
			if other.file.pipeline == name && other != decl {
				names = append(names, other.name)
			}
		}
	}
	if names == nil {
		return []string{decl.qualify(need)}
	}
	return names
}

// qualifyOptions returns the options of decl's "needs" by full job name.
func (decl *jobDecl) qualifyOptions(written map[string]Need, jobs []*jobDecl) map[string]Need {
	if decl.file == nil || written == nil {
		return written
	}
	options := make(map[string]Need, len(written))
	for need, value := range written {
		for _, name := range decl.namesOf(need, jobs) {
			options[name] = value
		}
	}
	return options
}

// qualify returns the full name of a job that decl refers to.
func (decl *jobDecl) qualify(name string) string {
	if decl.file == nil || strings.Contains(name, "/") {
		return name
	}
	return decl.file.pipeline + "/" + name
}

// sharedFileHint returns advice for a file without jobs in a directory of pipelines, or "".
func (r *reader) sharedFileHint() string {
	if r.dir == "" {
		return ""
	}
	return `; if this file is only included by others, start its name with "_" or move it to a subdirectory`
}

// fileOf returns the file that has the top-level settings of a job.
func (f *File) fileOf(decl *jobDecl) *File {
	if decl.file != nil {
		return decl.file
	}
	return f
}

// withOwnInputs returns a copy of sc that has only the inputs of one pipeline of a directory.
func (sc *scope) withOwnInputs(part *File) *scope {
	own := *sc
	own.inputs = maps.Clone(sc.inputs)
	maps.DeleteFunc(own.inputs, func(name, _ string) bool {
		return !slices.ContainsFunc(part.Inputs, func(in Input) bool { return in.Name == name })
	})
	return &own
}

// pipelineSkip returns the reason why the top-level "when" of a pipeline in a directory does not match the commit, or "".
// Unlike in a single file, a job's own "when" cannot override that.
func (r *reader) pipelineSkip(part *File, base *scope, facts *Facts) (reason string) {
	r.pipelineAsks = false
	i := slices.IndexFunc(part.top.settings, func(e entry) bool { return e.key == "when" })
	if i < 0 {
		return ""
	}
	sc := base.withEnv(r.variables(part.top.settings))
	r.withScope(sc, func() {
		switch all, ok := r.conditions(part.top.settings[i].value); {
		case !ok:
		case facts == nil:
			r.subscribe(all, part.top.settings[i].at)
		default:
			reason = r.evaluate(all, *facts).skip
			r.pipelineAsks = facts.Activity != nil && slices.ContainsFunc(asking(all, *facts), func(c condition) bool {
				return r.mismatch(c, *facts) == ""
			})
		}
	})
	return reason
}

// scheduledJobs returns the jobs that a schedule of one pipeline starts: its own, and the jobs that they need. It
// returns nil for any other build.
func (f *File) scheduledJobs(facts Facts) map[string]bool {
	if facts.Event != eventSchedule || facts.Pipeline == "" || f.pipelines == nil {
		return nil
	}
	selected := make(map[string]bool)
	for _, decl := range f.jobs {
		selected[decl.name] = decl.file.pipeline == facts.Pipeline
	}
	return f.withDependencies(selected)
}

// withDependencies adds the direct and indirect dependencies of the selected jobs to that set, and returns it.
func (f *File) withDependencies(selected map[string]bool) map[string]bool {
	for changed := true; changed; {
		changed = false
		for _, decl := range f.jobs {
			for _, need := range decl.needs {
				if selected[decl.name] && !selected[need.text] {
					selected[need.text], changed = true, true
				}
			}
		}
	}
	return selected
}

// scheduleSkip returns the reason why a scheduled build does not run a job, or "".
func (r *reader) scheduleSkip(decl *jobDecl, facts *Facts) string {
	if r.scheduled == nil || r.scheduled[decl.name] {
		return ""
	}
	return fmt.Sprintf("the schedule belongs to pipeline %s", quoteIfNeeded(facts.Pipeline))
}

// requiredInputs returns the inputs of f. For a schedule of one pipeline, the inputs of the others are not required.
func (f *File) requiredInputs(facts Facts) []Input {
	i := slices.IndexFunc(f.pipelines, func(part *File) bool { return part.pipeline == facts.Pipeline })
	if facts.Event != eventSchedule || i < 0 {
		return f.Inputs
	}
	return f.pipelines[i].Inputs
}

// warnIgnored reports the files in DefaultDir that neither run nor are included.
func (l *loader) warnIgnored(root *yaml.Node) {
	for _, name := range l.source.Ignored {
		if !l.used[location{path: name}] {
			l.warnf(root, "%s does not run, because this file takes precedence over %s/; move this file there to run both",
				quote(name), DefaultDir)
			return
		}
	}
}
