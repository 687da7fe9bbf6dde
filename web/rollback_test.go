package web_test

import (
	"html"
	"net/url"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestRollbackNeedsAConfirmation(t *testing.T) {
	w, u := adminOnFollower(t)
	const settings, cloneURL = "/settings/repos/acme/api", "https://forge.test/acme/api.git"
	const environment = "/api/v1/environments/production?repo=acme/api"
	api := w.Nodes["a"]
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: cloneURL, DefaultBranch: "main", By: "ann"}})
	api.Call("PUT", environment, `{"refs":[],"approvers":["admin"]}`).Want(200)
	var ancestors []string
	var log []fsm.LoggedCommit
	for _, digit := range []string{"1", "2", "3"} {
		c := fsm.Commit{
			Repo: "acme/api", CloneURL: cloneURL, SHA: strings.Repeat(digit, 40), Ref: "refs/tags/v" + digit,
			Event: fsm.EventTag, Pusher: map[string]string{"3": "Admin"}[digit],
		}
		history := fsm.NewCommitHistory(ancestors)
		ancestors, log = append(ancestors, c.SHA), append([]fsm.LoggedCommit{{SHA: c.SHA, Message: "<change " + digit}}, log...)
		history.Log = log
		id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}).Build
		w.Assign(job(id, 0), "a")
		w.Finish(job(id, 0), fsm.Outcome{
			Status: fsm.Passed, History: history,
			Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "deploy", Environment: "production"}}},
		})
	}
	deploy := func(id fsm.BuildID) {
		w.Assign(job(id, 1), "a")
		w.Start(job(id, 1))
		w.Finish(job(id, 1), fsm.Outcome{Status: fsm.Passed})
	}
	api.Call("POST", "/api/v1/jobs/2.1/approve", "").Want(200)
	deploy(2)
	wantText(t, "a newer commit", u.page("/builds/3"), []string{"2222222", "adds", "&lt;change 3"}, []string{"change 2"})
	wantText(t, "an older commit", u.page("/builds/1"), []string{"removes", "&lt;change 2", "is a rollback"}, nil)

	for _, comment := range []string{"a\nb", "\x1b[2J", "\xff", strings.Repeat("x", 501)} {
		api.Call("POST", "/api/v1/jobs/3.1/approve?comment="+url.QueryEscape(comment), "").Want(422)
	}
	const comment, escaped = `"><b>&rollback=true`, "&#34;&gt;&lt;b&gt;&amp;rollback=true"
	page := u.post("/jobs/1.1/approve", "", "comment", comment).Want(409).Body
	wantText(t, "the confirmation", page, []string{"1111111111 is older than 2222222222", escaped}, nil)
	_, shown, _ := strings.Cut(page, `name="rollback" value="`)
	shown, _, _ = strings.Cut(shown, `"`)
	shown = html.UnescapeString(shown)
	outdated := strings.Replace(shown, "2222222222", "0000000000", 1)
	u.post("/jobs/1.1/approve", "", "comment", comment, "rollback", outdated).Want(409)
	u.post("/jobs/1.1/approve", "", "comment", comment, "rollback", shown).Want(303)
	deploy(1)
	wantText(t, "the deployments", u.page("/repos/acme/api?tab=deployments"), []string{"Rollback from", escaped}, nil)
	wantText(t, "the audit log", u.page("/events"), []string{"rolled back", escaped}, nil)

	edit := u.formOf(u.page(settings+"?tab=environments"), "Edit", "environment production")
	u.save(settings, edit, "approvers", "admin", "rules", "forbid_self_approval")
	wantText(t, "a request without the new fields", api.Call("PUT", environment, `{"approvers":["admin"]}`).Want(200).Body,
		[]string{`"require_rollback":true`, `"forbid_self_approval":true`}, nil)
	api.Call("POST", "/api/v1/jobs/3.1/approve", "").Want(403)
	api.Call("POST", "/api/v1/jobs/3.1/reject", "").Want(200)
}

func TestStatusOfAnOlderDeployment(t *testing.T) {
	w, u := adminOnFollower(t)
	const cloneURL = "https://forge.test/acme/api.git"
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: cloneURL, DefaultBranch: "main", By: "ann"}})
	w.Nodes["a"].Call("PUT", "/api/v1/environments/production?repo=acme/api", `{"refs":[]}`).Want(200)
	steps := []pipeline.Step{{Name: "apply", When: pipeline.When{Manual: true}}}
	var ancestors []string
	for _, digit := range []string{"1", "2", "3"} {
		c := fsm.Commit{
			Repo: "acme/api", CloneURL: cloneURL, SHA: strings.Repeat(digit, 40), Ref: "refs/tags/v" + digit, Event: fsm.EventTag,
		}
		id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}).Build
		w.Assign(job(id, 0), "a")
		w.Finish(job(id, 0), fsm.Outcome{
			Status: fsm.Passed, History: fsm.NewCommitHistory(ancestors),
			Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "deploy", Environment: "production", Steps: steps}}},
		})
		ancestors = append(ancestors, c.SHA)
	}
	for _, id := range []fsm.BuildID{2, 3} {
		w.Assign(job(id, 1), "a")
		w.Start(job(id, 1))

		// A newer deployment does not wait for one that is at a manual step.
		w.Must(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: w.Ref(job(id, 1)), Waiting: []string{"apply"}}})
	}
	w.Finish(job(3, 1), fsm.Outcome{Status: fsm.Passed})
	w.Finish(job(2, 1), fsm.Outcome{Status: fsm.Canceled, Cause: fsm.CauseCanceled})
	wantText(t, "the list of builds", u.page("/"),
		[]string{"not deployed: needs a rollback", "stopped: a newer commit was deployed"}, []string{"not approved"})
}
