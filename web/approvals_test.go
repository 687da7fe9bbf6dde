package web_test

import (
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// buildWithJobs adds a build that is planned with the given jobs.
func buildWithJobs(w *apitest.World, jobs ...pipeline.Job) fsm.BuildID {
	plan := fsm.JobID{Build: w.Build()}
	w.Assign(plan, "a")
	w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: jobs}})
	return plan.Build
}

func TestApprovalsPage(t *testing.T) {
	w, admin := adminOnFollower(t)
	const link, count = `href="/approvals"`, `class="count"`
	wantText(t, "an empty list", admin.page("/approvals"), []string{"Nothing waits for your approval", link}, []string{count})

	manual := pipeline.When{Manual: true}
	id := buildWithJobs(w, pipeline.Job{Name: "test"}, pipeline.Job{Name: "ship (<i>)", When: manual})
	w.Assign(apitest.Job(id, 1), "a")
	w.Finish(apitest.Job(id, 1), fsm.Outcome{Status: fsm.Failed})
	w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "fork", Commit: fsm.Commit{
		Repo: "acme/api", SHA: apitest.SHA, Ref: "refs/pull/7/head", Event: fsm.EventPullRequest, Fork: true, NeedsApproval: true,
	}}})
	wantText(t, "the list", admin.page("/approvals"), []string{
		"ship (&lt;i&gt;)", "Another job of this build has failed", `action="/jobs/1.2/approve"`,
		"Review the commit first", `action="/jobs/2.0/approve"`, `name="from" value="approvals"`,
	}, []string{"(<i>)"})
	for _, path := range []string{"/", "/builds/1", "/settings/tokens", "/builds/99"} {
		wantText(t, path, admin.get(path).Body, []string{count + ">2<"}, nil)
	}

	reader := admin.withToken(`{"name": "rita", "role": "reader"}`)
	wantText(t, "a reader's header", reader.page("/"), nil, []string{link, count})
	reader.get("/approvals").Want(403)

	location := admin.post("/jobs/1.2/approve", "", "from", "approvals").Want(303).Header.Get("Location")
	if !strings.HasPrefix(location, "/approvals?index=") {
		t.Errorf("the decision redirects to %s", location)
	}
	wantText(t, "the list after a decision", admin.page(location), []string{count + ">1<"}, []string{"/jobs/1.2/approve"})
}

func TestManyApprovals(t *testing.T) {
	w, admin := adminOnFollower(t)
	var jobs []pipeline.Job
	for i := range 120 {
		jobs = append(jobs, pipeline.Job{Name: fmt.Sprint("ship", i), When: pipeline.When{Manual: true}})
	}
	buildWithJobs(w, jobs...)
	next, listed := regexp.MustCompile(`href="(/approvals\?cursor=[^"]+)"`), 0
	for link := []string{"", "/approvals"}; link != nil; {
		page := admin.page(html.UnescapeString(link[1]))
		wantText(t, link[1], html.UnescapeString(page), []string{`class="count">99+<`, "120 in total"}, nil)
		listed += strings.Count(page, `/approve"`)
		link = next.FindStringSubmatch(page)
	}
	if listed != len(jobs) {
		t.Errorf("the pages list %d approvals, want %d", listed, len(jobs))
	}
	admin.get("/approvals?cursor=*").Want(422)
}
