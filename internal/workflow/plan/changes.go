package plan

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// changedPaths returns the commit's changes, after those for which a job of the workflow has not passed yet.
//
// As on GitHub, adding a workflow does not start it. It may be the new name of other jobs, so it gets their changes.
func (p *planner) changedPaths() (paths []string, known bool, err error) {
	if p.input.Changed == nil {
		return nil, false, nil
	}

	var own, others pipeline.Changes
	isRecorded := false
	for job, changes := range p.input.Work.Pending {
		switch name, _, isNested := strings.Cut(job, "/"); {
		case isNested && name == p.pipeline:
			own = own.Union(changes)
			isRecorded = true
		case job != "" && !(isNested && slices.Contains(p.input.pipelines, name)):
			others = others.Union(changes)
		}
	}
	if own.All || own.Rerun {
		return nil, false, nil
	}

	changed, known, err := p.input.Changed()
	if !isRecorded && slices.Contains(changed, p.base.File) {
		own = others
	}
	return slices.Concat(own.Paths, changed), known && !own.All, err
}
