package pipeline

import (
	"cmp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/yamldoc"
)

// newFile returns a File that has only the operator's defaults.
func newFile(opts Options) *File {
	return &File{
		image:     cmp.Or(opts.DefaultImage, "ubuntu"),
		resources: Resources{CPU: cmp.Or(opts.DefaultCPU, defaultCPU), Memory: cmp.Or(opts.DefaultMemory, defaultMemory)},
	}
}

// outline reads the structure of a file: the parts that do not depend on ${…} references.
func (r *reader) outline(root *yaml.Node, opts Options) *File {
	f := newFile(opts)
	f.root = root
	all, ok := r.fields(root, "top level", topSection)
	if !ok {
		return f
	}
	for _, e := range all {
		switch e.key {
		case "name":
			f.top.name = &e
			f.Name = e.value.Value
		case "inputs":
			f.top.inputs = &e
		case "schedule":
			f.top.schedule = &e
		case "steps", "jobs":
			if f.top.body != nil {
				r.errorf(e.at, `the file has both "steps" and "jobs"; move the steps into a job`)
				continue
			}
			f.top.body = &e
		default:
			f.top.settings = append(f.top.settings, e)
		}
	}
	if f.top.inputs != nil {
		f.Inputs = r.readInputs(f.top.inputs.value)
	}
	if f.top.schedule != nil {
		f.Schedules = r.readSchedules(f.top.schedule.value, f.Inputs, opts.DefaultBranch)
	}
	switch {
	case f.top.body == nil:
		r.errorf(root, `the file must have "steps" (for one job) or "jobs" (for several)%s`, r.sharedFileHint())
	case f.top.body.key == "steps":
		job := slug(f.Name)
		f.jobs = []*jobDecl{{name: job, entry: *f.top.body, steps: *f.top.body, instances: []instance{{name: job}}}}
	default:
		f.jobs = r.jobDecls(*f.top.body)
	}
	return f
}

// slug derives a valid job name from a pipeline name, which may contain any character.
func slug(name string) string {
	valid := func(c rune) bool { return c < 0x80 && inSet(byte(c), "a0_.-") }
	words := strings.FieldsFunc(name, func(c rune) bool { return !valid(c) })
	name = strings.TrimLeft(strings.Join(words, "-"), "_.-")
	name = name[:min(len(name), maxJobName)]
	if name == "" {
		return "build"
	}
	return name
}

// jobDecls reads the structure of each job.
func (r *reader) jobDecls(jobs entry) []*jobDecl {
	all, ok := r.entries(jobs.value, "jobs")
	switch {
	case !ok:
		return nil
	case len(all) == 0:
		r.errorf(jobs.value, "jobs: must not be empty; add at least one job")
		return nil
	case len(all) > maxJobs:
		r.errorf(all[maxJobs].at, "jobs: too many jobs (%d); the limit is %d", len(all), maxJobs)
		return nil
	}
	decls := make([]*jobDecl, 0, len(all))
	count := 0
	for _, e := range all {
		decl := r.jobDecl(e)
		decls = append(decls, decl)
		if count += len(decl.instances); count > maxJobs {
			r.errorf(e.at, "jobs: too many jobs after expanding matrices; the limit is %d", maxJobs)
			break
		}
	}
	if r.pipeline == "" { // otherwise they may name jobs of other pipelines
		r.checkNeeds(decls)
	}
	return decls
}

func (r *reader) jobDecl(e entry) *jobDecl {
	decl := &jobDecl{name: e.key, entry: e, instances: []instance{{name: e.key}}}
	if !isJobName(e.key) {
		r.errorf(e.at, "jobs: invalid name %s; use up to %d letters, digits and _ . -, starting with a letter or digit",
			quote(e.key), maxJobName)
	}
	all, ok := r.fields(e.value, "job "+quote(e.key), jobSection)
	if !ok {
		return decl
	}
	for _, s := range all {
		switch s.key {
		case "needs":
			r.readNeeds(decl, s)
		case "steps":
			decl.steps = s
		case "allow_failure":
			decl.allowFailure = &s
		case "matrix":
			r.readMatrix(decl, s.value)
		default:
			decl.settings = append(decl.settings, s)
		}
	}
	r.expandParallel(decl, all)
	r.checkTriggerJob(all)
	if decl.steps.value == nil && !hasEntry(all, "trigger") {
		r.errorf(e.at, `job %s: missing required key "steps"`, quote(e.key))
	}
	return decl
}

// checkExpandedSize checks that the file stays within its limits after defaults and matrices are expanded. This
// bounds the time and memory that Plan uses.
func (r *reader) checkExpandedSize(f *File) bool {
	sizeOf := func(stepsSize []entry) (sum yamldoc.Size) {
		for _, e := range stepsSize {
			size := yamldoc.Measure(e.value, r.anchors)
			sum.Nodes += size.Nodes + 1
			sum.Bytes += size.Bytes + len(e.key)
		}
		return sum
	}
	tops := make(map[*File]yamldoc.Size)
	steps, nodes, bytes := 0, 0, 0
	for _, decl := range f.jobs {
		top, measured := tops[decl.file]
		if !measured {
			top = sizeOf(f.fileOf(decl).top.settings)
			tops[decl.file] = top
		}
		jobSize := sizeOf(decl.settings)
		if decl.steps.value != nil {
			stepsSize := yamldoc.Measure(decl.steps.value, r.anchors)
			jobSize.Nodes += stepsSize.Nodes
			jobSize.Bytes += stepsSize.Bytes
			steps += len(decl.steps.value.Content)
		}
		nodes += (top.Nodes + jobSize.Nodes) * len(decl.instances)
		bytes += (top.Bytes + jobSize.Bytes) * len(decl.instances)
		switch {
		case steps > maxSteps:
			r.errorf(decl.steps.at, "steps: too many steps in the file; the limit is %d", maxSteps)
		case nodes > maxPlanNodes:
			r.errorf(decl.entry.at,
				"the jobs up to this one have more than %d values after expanding defaults and matrices", maxPlanNodes)
		case bytes > maxExpanded:
			r.errorf(decl.entry.at,
				"the jobs up to this one are larger than %d MiB after expanding defaults and matrices", maxExpanded>>20)
		default:
			continue
		}
		return false
	}
	return true
}
