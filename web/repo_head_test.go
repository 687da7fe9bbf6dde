package web_test

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// runBuild runs a build of acme/api whose first job ends with a status. jobs are as for World.Plan.
func runBuild(w *apitest.World, c fsm.Commit, status fsm.Status, jobs ...string) fsm.BuildID {
	c.Repo, c.SHA = "acme/api", fmt.Sprintf("%040d", w.Index)
	id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.SHA, Commit: c}}).Build
	w.Plan(id, jobs...)
	w.Assign(job(id, 1), "a")
	o := fsm.Outcome{Status: status}
	if status == fsm.Failed {
		o.Cause, o.Message = fsm.CauseFailure, "step unit (fast): exit code 1"
	}
	w.Finish(job(id, 1), o)
	return id
}

func onBranch(name string) fsm.Commit {
	return fsm.Commit{Ref: "refs/heads/" + name, Event: fsm.EventManual}
}

func TestHeadlineIsOfTheDefaultBranch(t *testing.T) {
	u := adminOfRepository(t)
	w := u.node.World
	wantHeadline := func(when, text string, want api.Headline) {
		t.Helper()
		wantText(t, when+", the list", u.page("/repos"), []string{text}, nil)
		wantText(t, when+", the page", capture(t, u.page("/repos/acme/api"), `id="facts"(.*)`), []string{text}, nil)
		var repo api.Repo
		u.node.Call("GET", "/api/v1/repos/acme/api", "").Want(200).Decode(&repo)
		if want.CreatedAt = repo.Headline.CreatedAt; *repo.Headline != want {
			t.Errorf("%s: the headline is %+v, want %+v", when, *repo.Headline, want)
		}
	}
	runBuild(w, onBranch("fix"), fsm.Passed, "test")
	wantHeadline("before main is built", "no result on main", api.Headline{Branch: "main"})

	main := api.Headline{Branch: "main", Status: fsm.Failed, Build: runBuild(w, onBranch("main"), fsm.Failed, "test")}
	runBuild(w, onBranch("fix"), fsm.Passed, "test")
	runBuild(w, fsm.Commit{Ref: "refs/pull/7/head", Event: fsm.EventPullRequest, PullRequest: 7}, fsm.Passed, "test")
	wantHeadline("after other refs have passed", "failed</span> #2</a> on main", main)
	wantText(t, "the newest build", u.page("/repos/acme/api"), []string{`class="to" href="/builds/4"`}, []string{"building"})

	w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "next", Commit: fsm.Commit{
		Repo: "acme/api", SHA: sha, Ref: "refs/heads/main", Event: fsm.EventManual,
	}}})
	main.Running = true
	wantHeadline("during the next build", "building", main)

	u.save(repoSettingsPath, "edit-default-branch", "default-branch", "fix")
	wantHeadline("with another default branch", "passed</span> #3</a> on fix", api.Headline{Branch: "fix", Status: fsm.Passed, Build: 3})
}

func TestPageExplainsAFailureThatALaterPushSkips(t *testing.T) {
	const hint = `main stays red until the failed jobs of <a href="/builds/1">#1</a> pass or are removed`
	u := adminOfRepository(t)
	w := u.node.World
	push := func(status fsm.Status, jobs ...pipeline.Job) string {
		c := fsm.Commit{Repo: "acme/api", SHA: fmt.Sprintf("%040d", w.Index), Ref: "refs/heads/main", Event: fsm.EventPush}
		id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}).Build
		w.Assign(job(id, 0), "a")
		w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: jobs}, Ref: &fsm.RefCheck{Head: c.SHA}})

		w.Assign(job(id, 1), "a")
		w.Finish(job(id, 1), fsm.Outcome{Status: status})
		return u.page("/repos/acme/api")
	}

	test, skipped := pipeline.Job{Name: "test"}, pipeline.Job{Name: "test", Skip: "if"}
	wantText(t, "after the failure", push(fsm.Failed, test), nil, []string{"stays red"})
	wantText(t, "after a skip", push(fsm.Passed, pipeline.Job{Name: "lint"}, skipped), []string{hint}, nil)
	wantText(t, "after a pass", push(fsm.Passed, test), nil, []string{"stays red"})
}

func TestRepositoryTabs(t *testing.T) {
	u := adminOfRepository(t)
	reader := u.withToken(`{"name":"r","role":"reader"}`)
	for tab, text := range map[string]string{"": "No builds yet", "deployments": "No environments", "schedules": "No schedules"} {
		wantText(t, "the tab "+tab, reader.page("/repos/acme/api?tab="+tab),
			[]string{text, "/badges/acme/api.svg", `?tab=schedules"`}, []string{"/settings/"})
	}
	wantText(t, "an admin's page", u.page("/repos/acme/api?tab=schedules"),
		[]string{`?tab=schedules" aria-current="page"`, `href="` + repoSettingsPath + `"`, "<title>Schedules · acme/api"}, nil)
	wantText(t, "an unknown tab", u.get("/repos/acme/api?tab=%3Cb%3E").Want(404).Body, []string{"unknown tab", "&lt;b&gt;"}, nil)
	outsider := u.withToken(`{"name":"o","role":"admin","repos":["other/repo"]}`)
	wantText(t, "an outsider", outsider.get("/repos/acme/api?tab=none").Want(404).Body, nil, []string{"unknown tab"})
}

func TestBuildRows(t *testing.T) {
	u := adminOfRepository(t)
	w := u.node.World
	runBuild(w, fsm.Commit{Ref: "refs/heads/main", Event: fsm.EventSchedule}, fsm.Failed, "test (<b>, 17)")
	u.post("/builds/1/retry", "").Want(303)
	page := u.page("/")
	wantText(t, "the failed build", capture(t, page, `(?s)</li><li>(.*?)</li>`),
		[]string{"failed</span>", "in test (&lt;b&gt;, 17)<", "schedule · "}, []string{"retry of", "failure"})
	wantText(t, "its retry", capture(t, page, `(?s)<ol class="builds">(.*?)</li>`),
		[]string{`href="/builds/1">retry of #1<`}, []string{"failed-job"})
}

func TestRowNamesFailedJobBeforeApproval(t *testing.T) {
	u := adminOfRepository(t)
	w := u.node.World
	id := w.Build()
	w.Assign(job(id, 0), "a")
	w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{
		{Name: "lint", AllowFailure: true}, {Name: "unit"}, {Name: "ship", When: pipeline.When{Manual: true}},
	}}})
	for _, seq := range []uint32{1, 2} {
		w.Assign(job(id, seq), "a")
		w.Finish(job(id, seq), fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure})
	}
	for path, want := range map[string][]string{
		"/":               {"awaiting approval", "in unit<"},
		"/repos/acme/api": {"awaiting approval", "in unit<"},
		"/api/v1/builds":  {`"outcome":"awaiting_approval"`, `"failed_job":"unit"`},
	} {
		wantText(t, path, u.get(path).Want(200).Body, want, nil)
	}
}
