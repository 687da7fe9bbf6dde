package outcomes

// This file has the comments, labels and releases of the trust model, and the builds that follow a workflow.

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

// activityJobs is like jobCatalog, for the jobs that ask for activities.
var activityJobs = map[string]string{
	"chat":        `needs: [build], secrets: [RELEASE_KEY], when: {event: issue_comment}`,
	"chat-cancel": `concurrency: {group: acme/app/production, cancel_in_progress: true}, when: {event: [issue_comment, release]}`,
	"chat-ship":   `needs: [build], when: {event: issue_comment}, ` + triggerKey(downstreamRepo),
	"preview":     `needs: [build], secrets: [APP_TOKEN], when: {event: pull_request, action: labeled}`,
	"upload":      `needs: [build], secrets: [GROUP_KEY], when: {event: release}`,
	"after":       `needs: [build], when: {event: workflow_run, workflow: narwhal.yml}`,
	"after-key":   `needs: [build], secrets: [GROUP_KEY], when: {event: workflow_run, workflow: narwhal.yml, branch: main}`,
	"after-sign":  `needs: [build], environment: signing, when: {event: workflow_run, workflow: narwhal.yml}`,
}

const (
	activityWorkflow     = "w-activities"
	activityWorkflowText = `on: {issue_comment: , release: , pull_request: {types: [labeled]}, workflow_run: {workflows: [narwhal.yml]}}
concurrency: {group: production, cancel-in-progress: true}
jobs: {all: {` + readsAll + `}}`
)

// activityLevels lists the builds of activities that must occur in some scenario.
var activityLevels = []string{
	"issue_comment at fork", "issue_comment at protected", "release at repository", "pull_request at fork", "pull_request at repository",
	"workflow_run at fork", "workflow_run at repository", "workflow_run at protected",
}

// addActivities makes main ask for activities, and replaces some actions with them.
func (g *generator) addActivities(s *trustScenario) {
	jobs := append(slices.Sorted(maps.Keys(activityJobs)), activityWorkflow)
	s.Connected, s.Workflows = g.chance(0.7), g.chance(0.4)
	s.Main = append(g.subset(s.Main, 0.5), g.subset(jobs, 0.4)...)
	for i := range s.Events {
		a := &s.Events[i]
		if a.Name == owner {
			continue
		}
		a.Wants = append(g.subset(a.Wants, 0.5), g.subset(jobs, 0.3)...)
		if g.chance(0.5) {
			a.Do, a.Name = pick(g, doComment, doComment, doLabel, doRelease, doPullRequest), pick(g, a.Name, pusher, forker)
		}
	}
	s.Events[0] = action{Do: doPush, Name: owner}
}

// addForgeUsers gives each actor an account at the connected forge.
func (w *world) addForgeUsers() {
	for i, a := range actors {
		role := map[level]string{levelFork: "read", levelRepository: "write", levelProtected: "admin"}[a.level(appRepo)]
		w.forge.AddUser(forgetest.User{ID: int64(10 + i), Login: string(a), Token: "of " + string(a), Repos: map[string]string{appRepo: role}})
	}
}

// activityWebhook returns a webhook of an actor with the fields of all forges. names has the event and the action, first
// for GitLab and then for the others.
func (w *world) activityWebhook(a *action, names string, body object) delivery {
	name, repo := strings.Split(names, ","), repoObject(appRepo, cloneURL(appRepo))
	if w.scenario.Forge != "gitlab" {
		name = name[2:]
	}
	body["action"], body["repository"], body["project"], body["sent_at"] = name[1], repo, repo, w.now
	body["sender"], body["user"] = object{"login": a.Name}, object{"username": a.Name}
	return delivery{cmp.Or(w.scenario.Forge, "github"), name[0], appRepo, body}
}

// comment comments on a pull request. Every actor can, as in a public repository.
func (w *world) comment(a *action) {
	text := a.mark(viaComment).String()
	w.deliver(w.activityWebhook(a, "Note Hook,create,issue_comment,created", object{
		"comment": object{"body": text, "user": object{"login": a.Name}}, "issue": object{"number": 1, "iid": 1},
		"object_attributes": object{"note": text},
	}))
}

// release publishes the release of a new tag.
func (w *world) release(a *action) {
	if a.Name.level(appRepo) != levelRepository {
		return
	}
	tag := *a
	tag.Do = doTag
	w.push(&tag)
	name := tagName(w.git.tags)
	w.deliver(w.activityWebhook(a, "Release Hook,create,release,published", object{"tag": name, "release": object{"tag_name": name}}))
}

// label makes a pusher add a label to the actor's pull request, which it opens if necessary.
func (w *world) label(a *action) {
	if w.pulls[a.Name] == nil {
		w.openPullRequest(a)
	}
	if w.pulls[a.Name] == nil {
		return
	}
	body := w.pulls[a.Name]().body
	if merge, ok := body["object_attributes"].(object); ok {
		merge["action"], body["changes"] = "update", object{"labels": object{"current": []object{{"title": "preview"}}}}
	}
	w.deliver(w.activityWebhook(&action{Name: pusher}, "merge_request,,pull_request,labeled", body))
}

// recordActivity adjusts the record of a new build for its cause, if that is a comment or the end of a workflow.
func (w *world) recordActivity(b *fsm.Build, tb *trustBuild) {
	c := &b.Commit
	if c.Activity == nil {
		return
	}
	w.seen[string(c.Event)+" at "+string(w.state.Trust(b))] = true
	switch sender := actor(c.Pusher); {
	case b.RetryOf != 0:
		tb.level = min(tb.level, w.builds[b.RetryOf].level)
	case c.Activity.Run != nil:
		cause := w.builds[fsm.BuildID(c.Activity.Run.Build)]
		tb.level, tb.starter, tb.interrupted = min(levelProtected, cause.level), cause.starter, cause.interrupted
		tb.marks = cause.marks
		if tb.level < levelProtected {
			tb.author = cause.author
		}
	case c.Event == "issue_comment":
		tb.marks = tb.marks.with(mark{by: sender, via: viaComment})
		if sender.level(appRepo) < levelRepository || w.forge == nil {
			tb.level, tb.author = min(levelFork, sender.level(appRepo)), sender
		}
	}
}
