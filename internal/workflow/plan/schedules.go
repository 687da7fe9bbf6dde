package plan

import (
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Schedules returns the schedules that Workflows would, without planning a job.
func Schedules(tree pipeline.Tree, work *link.Work) (all []pipeline.Schedule, err error) {
	paths, err := workflow.Find(tree, work.Workflow.Run.Forge)
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		if work.Workflow.Skip.Reason(path) != "" {
			continue
		}
		data, err := tree.ReadFile(path)
		if err != nil {
			return nil, err
		}
		all = append(all, event.Schedules(&workflow.Workflow{Path: path, On: workflow.ReadEvents(data)}, work)...)
	}
	return all, nil
}
