package event

// This file lists the members of github.event that narwhal does not know. Some have a placeholder, because actions fail
// without one. A condition may read none of them. A member that the event does not have at GitHub is known to be null.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/payload"
	"github.com/codepr/narwhal/link"
)

// describedObjects lists the members of an event that have all their own members only in GitHub's webhook.
var describedObjects = strings.Fields(`comment commits head_commit issue label merge_group pull_request pusher release
	repository sender workflow workflow_run`)

// isSimulated reports whether a user or a job has chosen the event of c. Such a push has one commit and is not forced.
// Such a pull request is new, is no draft, and has no body and no labels.
func isSimulated(c fsm.Commit) bool { return c.Event == fsm.EventManual || c.Bundle != "" }

// isComplete reports whether the record has GitHub's whole webhook.
func (r record) isComplete(c fsm.Commit) bool {
	return c.Forge == string(fsm.KindGitHub) && r.hasWebhook && r.omitted == ""
}

// unknownPaths returns the paths for expr.WithUnknown.
func (r record) unknownPaths(w *link.Work, run jobspec.Run) []string {
	paths := payload.Shortened(r.sent, r.omitted)
	if r.lacksCommits {
		paths = append(paths, "commits")
	}

	candidates := webhookMembers(w, run)
	if !r.isComplete(w.Commit) {
		candidates["organization"] = false
		for _, name := range describedObjects {
			paths = append(paths, name+".*")
		}
	}
	for path, known := range candidates {
		keys := strings.Split(path, ".")
		if _, sent := r.sent.Get(keys[:len(keys)-1]...).Lookup(keys[len(keys)-1]); !sent && !known {
			paths = append(paths, path)
		}
	}

	slices.Sort(paths)
	for i, path := range paths {
		paths[i] = "github.event." + path
	}
	return paths
}

// webhookMembers returns the members of the event that may need its webhook. The value is true if the build has the
// fact without it, or if the member does not apply.
func webhookMembers(w *link.Work, run jobspec.Run) map[string]bool {
	c := w.Commit
	simulated := isSimulated(c)
	hasBase := baseSHA(w, run) != noCommit(c)
	hasSender := simulated || c.Pusher != ""

	known := make(map[string]bool)
	add := func(isKnown bool, paths string) {
		for path := range strings.FieldsSeq(paths) {
			known[path] = isKnown
		}
	}

	switch Name(c) {
	case Push:
		hasSender = simulated || cmp.Or(c.PushedBy, c.Delivery) != ""
		add(hasSender, "pusher.name")
		add(simulated, "commits")
		add(simulated || createsRef(c), "forced")
		add(simulated || createsRef(c) || w.Build.PreviousCommit != "", "before created")
		add(false, "base_ref compare head_commit.message head_commit.author.name")
	case PullRequest:
		add(simulated, "pull_request.title pull_request.body pull_request.draft pull_request.user.login")
		add(simulated || c.Action != "", "action")
		add(simulated || c.Action != "" && !MayLackLabels(c), "pull_request.labels")
		add(hasBase, "pull_request.base.sha")
		add(headBranch(c) != "", "pull_request.head.ref")
		add(!isMerged(c), "pull_request.head.sha")
		add(c.Action == activity.Closed || !isClosed(c), "pull_request.merged")
		add(c.Action != activity.Synchronize || cmp.Or(c.Previous, w.Build.PreviousCommit) != "", "before")
	case MergeGroup:
		add(hasBase, "merge_group.base_sha")
		add(false, "merge_group.head_commit.message")
	case Schedule:
		add(c.Cron != "", "schedule")
	case activity.Release:
		add(false, "release.name release.prerelease")
	case activity.Issues, activity.IssueComment:
		add(!MayLackLabels(c), "issue.labels")
		add(false, "comment.body")
	}

	add(hasSender, "sender.login")
	if member, ok := actionMembers[c.Action]; ok {
		add(member == "label" && c.Activity.Subject() != "", member)
	}
	return known
}

// actionMembers has the member of an event that describes each action.
var actionMembers = map[string]string{
	activity.Labeled: "label", activity.Unlabeled: "label", activity.Edited: "changes",
	"assigned": "assignee", "unassigned": "assignee", "milestoned": "milestone", "demilestoned": "milestone",
}

// whyUnknown returns the reason for expr.WithUnknown.
func (r record) whyUnknown(c fsm.Commit) string {
	const advice = "; test another fact"
	switch {
	case r.omitted != "":
		return "the webhook was too large, and was stored without " + display.Line(r.omitted, 100) + advice
	case r.hasWebhook && actionMembers[c.Action] == "label" && c.Activity.Subject() == "":
		return "the webhook does not have it, and names no changed label; test the current labels, as in " +
			"contains(github.event.pull_request.labels.*.name, 'NAME')"
	case r.hasWebhook:
		return "the webhook does not have it" + advice
	case c.Event == activity.WorkflowRun:
		return "narwhal does not record it for a run" + advice
	case c.Bundle != "":
		return "the event is simulated; provide it with `narwhal run --event-file`"
	}
	return "the build has no webhook" + advice + ", or exclude such builds in the condition"
}
