package woodpecker

// In a condition.Set, a release is a build of a tag, and a closed pull request is a build of a pull request. A variable
// tells them apart. They start builds only if a file names them, because narwhal runs only the jobs that ask for them.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/pipeline"
)

const (
	releaseEvent   = "release"
	closedEvent    = "pull_request_closed"
	eventVariable  = "NARWHAL_EVENT"
	actionVariable = "NARWHAL_EVENT_ACTION"
)

// findActivities records whether the documents name a release or a closed pull request.
func (c *converter) findActivities(docs []*source.Node) {
	all := &source.Node{Items: docs}
	c.releases = c.system == Woodpecker && findEvent(all, releaseEvent) != nil
	c.closes = c.system == Woodpecker && findEvent(all, closedEvent) != nil
}

// buildsOf returns the builds of an event that the lists of an "event" condition select.
func (w *workflow) buildsOf(e condition.Event, include, exclude []*source.Node) condition.Formula {
	ordinary := selects(include, exclude, w.eventName(e))
	var isActivity condition.Formula
	switch {
	case e == condition.Tag && w.releases && selects(include, exclude, releaseEvent) != ordinary:
		isActivity = condition.Is(eventVariable, releaseEvent)
	case e == condition.PullRequest && w.closes && selects(include, exclude, closedEvent) != ordinary:
		isActivity = condition.Is(actionVariable, "closed")
	default:
		return condition.Const(ordinary)
	}
	if ordinary {
		return isActivity.Not()
	}
	return isActivity
}

// nameActivities replaces the variables that select a release or a closed pull request with events and actions.
func (c *converter) nameActivities(when []draft.Condition) (all []draft.Condition) {
	if !c.releases && !c.closes {
		return when
	}
	for _, entry := range when {
		events := entry.Events
		if events == nil {
			events = []string{"push", "tag", "pull_request", "manual", "schedule"}
		}
		accepts := func(variable, value string) bool {
			return !slices.ContainsFunc(entry.Env, func(m draft.Match) bool { return m.Name == variable && !matches(m, value) })
		}
		out := entry
		out.Env = slices.DeleteFunc(slices.Clone(entry.Env), func(m draft.Match) bool {
			return m.Name == eventVariable || m.Name == actionVariable
		})
		pull := out
		out.Events, pull.Events = nil, []string{"pull_request"}
		for _, event := range events {
			switch {
			case event == "pull_request" && c.closes:
				pull.Actions = slices.DeleteFunc([]string{"opened", "synchronize", "reopened", "closed"},
					func(action string) bool { return !accepts(actionVariable, action) })
				all = append(all, pull)
			case accepts(eventVariable, event):
				out.Events = append(out.Events, event)
			}
			if event == "tag" && c.releases && accepts(eventVariable, releaseEvent) {
				out.Events = append(out.Events, releaseEvent)
			}
		}
		if out.Events != nil {
			all = append(all, out)
		}
	}
	return all
}

// matches reports whether a value matches a list of globs in which the exclusions come last.
func matches(m draft.Match, value string) bool {
	matched := strings.HasPrefix(m.Globs[0].String(), "!")
	for _, g := range m.Globs {
		if glob, excludes := strings.CutPrefix(g.String(), "!"); pipeline.MatchGlob(glob, value) {
			matched = !excludes
		}
	}
	return matched
}
