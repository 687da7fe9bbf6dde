package runner

import (
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/pipeline"
)

// planFollowUp returns the outcome of a plan job that adds jobs to a running build. The commit must have been fetched.
func (r *Runner) planFollowUp(a *attempt, sysLog *systemLog) fsm.Outcome {
	name, file, err := r.loadFollowUp(a, sysLog)
	if err != nil {
		return erroredOutcome(err, fsm.CauseConfig)
	}
	p, err := r.buildPlan(a, sysLog, file)
	if err != nil {
		return erroredOutcome(err, fsm.CauseConfig)
	}
	for _, warning := range p.Warnings {
		sysLog.logf("warning: %v", warning)
	}
	if a.work.FollowUp.Generator != nil {
		p.Warnings = generatedWarnings(a.work.FollowUp, p.Warnings)
	}
	o, err := planOutcome(name, p)
	if err != nil {
		return erroredOutcome(err, fsm.CauseConfig)
	}
	r.prefetch(a, p)
	if len(p.Jobs) == 0 {
		o.Message = "no jobs to add"
	}
	sysLog.logf("%s: %s", name, display.Count(len(p.Jobs), "job"))
	return o
}

// generatedWarnings returns the warnings of a generated file that the build shows: those about outputs. They become
// warnings of the generator, because a position links to a file in the repository.
func generatedWarnings(f *pipeline.FollowUp, all pipeline.Errors) (kept pipeline.Errors) {
	if f.Deferred == nil {
		return nil
	}
	for _, w := range all {
		kept = append(kept, pipeline.Error{Message: "job " + f.Generator.Name + ": " + w.Error()})
	}
	return kept
}

// loadFollowUp reads the generated file, or else the same pipeline as the build's first plan job.
func (r *Runner) loadFollowUp(a *attempt, sysLog *systemLog) (name string, file *pipeline.File, err error) {
	w := &a.work
	if g := w.FollowUp.Generator; g != nil {
		if w.FollowUp.Deferred == nil {
			logGenerated(sysLog, g)
		}
		file, err = pipeline.ReadGenerated(g, r.readOptions(w), w.Variables)
		return g.Generate.File, file, err
	}
	if w.Merge.SHA == "" {
		return r.loadPipeline(a, sysLog, w.Commit)
	}
	git, ok := r.cfg.Checkout.(merger)
	if !ok {
		return "", nil, errCannotMerge
	}
	if err := git.EnsureMerge(a.prepCtx, w.Commit, w.Merge); err != nil {
		return "", nil, checkoutError{err}
	}
	return r.loadPipeline(a, sysLog, withSHA(w.Commit, w.Merge.SHA))
}

// logGenerated writes a generated file to the log, so that users can look up the line of an error.
func logGenerated(sysLog *systemLog, g *pipeline.Generator) {
	const maxLines = 5000
	data, err := pipeline.UnpackGenerated(g.Source)
	if err != nil {
		return // ReadGenerated reports it
	}
	sysLog.logf("job %s generated %s:", g.Name, g.Generate.File)
	n := 0
	for line := range strings.Lines(string(data)) {
		if n++; n > maxLines {
			sysLog.logf("the remaining lines are omitted")
			return
		}
		sysLog.logf("%4d  %s", n, strings.TrimRight(line, "\r\n"))
	}
}
