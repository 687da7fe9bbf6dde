package workflow

import (
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/forge/activity"
)

// supportedEvents holds the events that start a workflow in narwhal.
var supportedEvents = keys{
	"push":          filters(nil, "branches", "tags", "paths"),
	"pull_request":  filters(actionsOf(activity.PullRequest), "branches", "paths"),
	"merge_group":   filters([]string{"checks_requested"}, "branches"),
	"release":       filters(actionsOf(activity.Release)),
	"issue_comment": filters(actionsOf(activity.IssueComment)),
	"issues":        filters(actionsOf(activity.Issues)),
	"workflow_run": {warnOnly: true, keys: filters([]string{"completed", "in_progress", "requested"}, "branches").keys.plus(keys{
		"workflows": names,
	})},
	"schedule": listOf(mapping(keys{"cron": name, "timezone": name}, "cron")),
	"workflow_dispatch": {warnOnly: true, keys: keys{"inputs": mapOf(mapping(inputKeys.plus(keys{
		"type":    oneOf("boolean", "choice", "environment", "number", "string"),
		"default": scalar,
		"options": listOf(text),
	})))}},
	"workflow_call": mapping(keys{
		"inputs": mapOf(mapping(inputKeys.plus(keys{
			"type":    oneOf("boolean", "number", "string"),
			"default": scalar.with(startNames),
		}), "type")),
		"secrets": mapOf(mapping(inputKeys)),
		"outputs": mapOf(mapping(keys{"description": ignored, "value": text.with(contexts(atStart + " jobs"))}, "value")),
	}),
}

var inputKeys = keys{"description": text, "required": boolean}

// otherEvents lists the remaining events of GitHub. Their settings are not checked, because they have no effect.
var otherEvents = strings.Fields(`branch_protection_rule check_run check_suite create delete deployment
	deployment_status discussion discussion_comment fork gollum image_version label milestone
	page_build project project_card project_column public pull_request_comment pull_request_review
	pull_request_review_comment pull_request_target registry_package repository_dispatch status watch`)

func actionsOf(event string) []string {
	kind, _ := activity.KindOf(event)
	return kind.Actions
}

// filters returns the shape of an event with activity types, and with filters that each have an "-ignore" form.
func filters(types []string, kinds ...string) *shape {
	k := keys{}
	if types != nil {
		k["types"] = (&shape{text: true, choices: types, warnOnly: true}).orList()
	}
	for _, kind := range kinds {
		k[kind], k[kind+"-ignore"] = names, names
	}
	return &shape{keys: k, warnOnly: true}
}

func onShape() *shape {
	events := maps.Clone(supportedEvents)
	for _, event := range otherEvents {
		events[event] = ignored
	}
	on := oneOf(slices.Sorted(maps.Keys(events))...).orList()
	on.keys = events
	return on
}
