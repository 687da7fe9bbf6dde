package workflow

// This file warns about the members of GitHub's contexts that are empty in narwhal, or that name nothing at GitHub.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// webhookIDs has the members of github that only a webhook provides, each with the member that can replace it.
var webhookIDs = map[string]string{"actor_id": "actor", "repository_owner_id": "repository_owner"}

var (
	runID = lazyregexp.New(`(?i)run_?id\b|workflow_run\.id\b`)
	// webServer matches the start of a link to GitHub's pages, and not of a request to its API.
	webServer = lazyregexp.New(`(?i)server_?url|//github\.com/|repository\.html_url`)
)

// eventWithoutWebhook returns an event of the workflow that narwhal creates itself, or "".
func (w *Workflow) eventWithoutWebhook() string {
	for _, name := range []string{"schedule", "workflow_dispatch", "workflow_run"} {
		if w.Event(name) != nil {
			return name
		}
	}
	return ""
}

// unfilledContexts checks all strings below n. ownEvent is the result of eventWithoutWebhook.
func (r *report) unfilledContexts(n *node, ownEvent string) {
	if n == nil {
		return
	}
	for _, member := range n.members {
		r.unfilledContexts(member, ownEvent)
	}
	if n.data.Kind() != expr.String || n.key == "description" {
		return
	}

	if linksToRun(n.text()) {
		r.warnf(n.pos, "GitHub has no page under /actions/runs/ for a run in narwhal; in a step, link to ${{ job.build_url }}")
	}
	if n.names("job", "check_run_id") {
		r.warnf(n.pos, "job.check_run_id is empty, because a job does not wait for its check run; "+
			"identify the job with $NARWHAL_JOB")
	}

	if ownEvent == "" {
		return
	}
	for id, name := range webhookIDs {
		if n.names("github", id) || strings.Contains(n.text(), "GITHUB_"+strings.ToUpper(id)) {
			r.warnf(n.pos, "github.%s is empty for the event %s, which has no webhook; use github.%s", id, ownEvent, name)
		}
	}
}

func linksToRun(text string) bool {
	for line := range strings.Lines(text) {
		if strings.Contains(line, "/actions/runs/") && runID.MatchString(line) && webServer.MatchString(line) {
			return true
		}
	}
	return false
}

// names reports whether an expression in a string reads a member of a context by its name.
func (n *node) names(context, member string) bool {
	if !strings.Contains(strings.ToLower(n.text()), member) {
		return false
	}

	parse := expr.ParseTemplate
	if n.key == "if" {
		parse = expr.ParseCondition
	}
	t, err := parse(n.text(), nil)

	return err == nil && slices.ContainsFunc(t.References(), func(ref expr.Reference) bool {
		return strings.EqualFold(strings.Join(ref, "."), context+"."+member)
	})
}
