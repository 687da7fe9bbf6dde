package woodpecker

// A user starts a deployment, which Drone calls a promotion, and names its target. It becomes a manual build in which
// the input deploy_target is not empty.

import (
	"slices"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

const (
	targetInput = "deploy_target"
	// targetVariable has the value of targetInput. It is defined at the top level, so that conditions can match it.
	targetVariable = "CI_PIPELINE_DEPLOY_TARGET"
)

func isDeployment(event string) bool { return event == "deployment" || event == "promote" }

// findEvent returns a condition that names one of some events, or nil.
func findEvent(n *source.Node, names ...string) *source.Node {
	if n.Key == "event" && slices.ContainsFunc(names, n.Mentions) {
		return n
	}
	for _, item := range n.Items {
		if found := findEvent(item, names...); found != nil {
			return found
		}
	}
	return nil
}

// declareDeployments adds the input, if a document refers to deployments.
func (c *converter) declareDeployments(docs []*source.Node) {
	event := findEvent(&source.Node{Items: docs}, "deployment", "promote")
	if c.deploys = event != nil; !c.deploys {
		return
	}
	c.pipeline.Inputs = []draft.Input{{Name: targetInput, Description: "Where to deploy; empty for an ordinary build"}}
	c.pipeline.Env.Set(targetVariable, draft.Ref("inputs."+targetInput))
	c.pipeline.Note(event.At(), `a deployment is now a manual build: run "narwhal start --input `+targetInput+`=NAME"`)
}

// manualBuilds returns the manual builds that the lists of an "event" condition select.
func (w *workflow) manualBuilds(include, exclude []*source.Node) condition.Formula {
	ordinary := condition.Const(selects(include, exclude, w.eventName(condition.Manual)))
	names := func(n *source.Node) bool { return isDeployment(n.Value) }
	deployments := (len(include) == 0 || slices.ContainsFunc(include, names)) && !slices.ContainsFunc(exclude, names)
	hasTarget := condition.Comparer{}.NotEmpty(draft.Ref(targetVariable))
	switch {
	case !w.deploys || deployments == (ordinary != nil):
		return ordinary
	case deployments:
		return hasTarget
	}
	return hasTarget.Not()
}

// target matches the target of a deployment. Other builds have an empty target.
func (w *workflow) target(n *source.Node) condition.Set {
	return w.patterns(n, func(e condition.Event, globs []draft.Text) (condition.Formula, error) {
		if e != condition.Manual {
			return condition.Matches("", globs)
		}
		return condition.Matches(draft.Ref(targetVariable), globs)
	})
}
