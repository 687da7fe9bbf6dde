package pipeline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/lib/yamldoc"
)

// FollowUp is the input of a follow-up plan job, which adds jobs to a running build. It either replaces a placeholder,
// or plans a generated file.
type FollowUp struct {
	// Deferred is the placeholder to replace. If it is nil, all jobs of Generator are planned.
	Deferred *Deferred `json:"deferred,omitempty"`
	// Outputs holds the values of Deferred.Outputs, by reference. It lacks those that a passed job did not set.
	Outputs map[string]string `json:"outputs,omitempty"`
	// Warnings says why a value in Outputs is not what the jobs wrote, by reference. Each text continues a sentence that
	// starts with the reference.
	Warnings map[string]string `json:"warnings,omitempty"`
	// Generator provides the file. It is nil if the placeholder is in a file of the repository.
	Generator *Generator `json:"generator,omitempty"`
}

// planFollowUp returns the jobs for facts.FollowUp.
func (f *File) planFollowUp(facts Facts) (Pipeline, error) {
	r := reader{files: f.files, budget: maxExpanded}
	if f.generator != nil {
		facts.Inputs = nil // a generated file declares none
	}
	r.needed = f.neededJobs(facts)
	inputs := r.resolveInputs(f, facts)
	var p Pipeline
	if d := facts.FollowUp.Deferred; d == nil {
		if p = r.planAndCheck(f, facts, inputs); len(r.errs) == 0 {
			p.Warnings = f.Warnings
		}
	} else {
		facts.Build, facts.Pipeline = d.Build, "" // the first plan has selected the jobs of a schedule
		p = r.planDeferred(f, facts, inputs)
	}
	if errs := r.report(); len(errs) > 0 {
		return Pipeline{}, append(errs, p.Warnings...) // a changed output may be the cause
	}
	if f.generator != nil {
		f.generator.adopt(p.Jobs)
	}
	return Pipeline{Jobs: p.Jobs, Warnings: firstWarnings(p.Warnings), FollowUp: true}, nil
}

func (r *reader) planAndCheck(f *File, facts Facts, inputs map[string]string) Pipeline {
	p := r.plan(f, facts, inputs).Pipeline
	if len(r.errs) == 0 {
		r.checkPlanSize(f, p, withHeadroom) // the generator's name is added later
	}
	return p
}

// planDeferred plans the jobs that replace a placeholder. They have no Needs, because they inherit the placeholder's.
func (r *reader) planDeferred(f *File, facts Facts, inputs map[string]string) Pipeline {
	followUp := facts.FollowUp
	decl, ok := f.declOf(followUp.Deferred.Job)
	if !ok {
		r.errorf(&yaml.Node{Line: 1, Column: 1},
			"job %s no longer exists, because an included file has changed; retry the whole build", quote(followUp.Deferred.Job))
		return Pipeline{}
	}
	if decl.dynamicMatrix != nil {
		decl.instances = r.dynamicInstances(&decl, followUp.Outputs)
	}
	single := *f
	single.jobs = []*jobDecl{&decl}
	r.anchors = make(map[*yaml.Node]yamldoc.Size)
	var p Pipeline
	if len(r.errs) == 0 && r.checkExpandedSize(&single) {
		p = r.planAndCheck(&single, facts, inputs)
	}
	for i := range p.Jobs { // PIPELINE/* names jobs that single lacks
		p.Jobs[i].NeedOptions = decl.qualifyOptions(p.Jobs[i].NeedOptions, f.jobs)
	}
	r.warnings = nil // the first plan has reported them
	r.warnOutputs(f.fileOf(&decl), &decl, followUp)
	p.Warnings = r.warnings
	return p
}

// warnOutputs reports each output that a job reads and that is missing or has changed, at its first reference.
func (r *reader) warnOutputs(f *File, decl *jobDecl, followUp *FollowUp) {
	positions := make(map[string]*yaml.Node)
	r.findOutputRefs(decl, decl.entry.value, positions)
	for _, e := range f.top.settings {
		r.findOutputRefs(decl, e.value, positions)
	}
	for _, ref := range followUp.Deferred.Outputs {
		at := cmp.Or(positions[ref], decl.entry.at)
		if _, set := followUp.Outputs[ref]; !set && len(r.errs) == 0 {
			r.warnf(at, "%s", unsetOutputMessage(ref))
		} else if problem := followUp.Warnings[ref]; problem != "" {
			r.warnf(at, "${%s} %s", short(ref), problem)
		}
	}
}

var outputRefPattern = lazyregexp.New(`needs\.[^\s{}]+?\.outputs\.[\w.-]+`)

// findOutputRefs adds the first position of each reference to an output in n.
func (r *reader) findOutputRefs(decl *jobDecl, n *yaml.Node, positions map[string]*yaml.Node) {
	n = resolve(n)
	for _, match := range outputRefPattern.FindAllStringIndex(n.Value, -1) {
		if ref := decl.qualifyRef(n.Value[match[0]:match[1]]); positions[ref] == nil {
			positions[ref] = r.positionIn(n, strings.TrimSuffix(n.Value[:match[0]], "${"))
		}
	}
	for _, child := range n.Content {
		r.findOutputRefs(decl, child, positions)
	}
}

// declOf returns a copy of the declaration that has the named instance, with only that instance.
func (f *File) declOf(name string) (jobDecl, bool) {
	for _, decl := range f.jobs {
		if i := slices.IndexFunc(decl.instances, func(inst instance) bool { return inst.name == name }); i >= 0 {
			single := *decl
			single.instances = decl.instances[i : i+1]
			return single, true
		}
	}
	return jobDecl{}, false
}

func unsetOutputMessage(ref string) string {
	job, name, _ := SplitOutputRef(ref)
	return fmt.Sprintf("${%s} is empty, because job %s did not write %s to $NARWHAL_OUTPUT", short(ref), quote(job), quote(name))
}
