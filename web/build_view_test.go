package web_test

import (
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

var (
	selectedRow = regexp.MustCompile(`(?s)class="job-row"[^>]* aria-current="page">.*?<b>([^<]*)</b>`)
	listEntries = regexp.MustCompile(`<h2>([^<]*) <span class="count">|<b>([^<]*)</b>`)
	actionNames = regexp.MustCompile(`<(?:button|a class="button)[^>]*>(?:<span>)?([^<]*)`)
)

// joinMatches returns the submatches of all matches, separated by commas.
func joinMatches(pattern *regexp.Regexp, text string) string {
	var found []string
	for _, m := range pattern.FindAllStringSubmatch(text, -1) {
		found = append(found, strings.Join(m[1:], ""))
	}
	return strings.Join(found, ", ")
}

func (u user) wantSelected(path, want string) {
	u.t.Helper()
	if got := joinMatches(selectedRow, u.page(path)); got != want {
		u.t.Errorf("%s selects %q, want %q", path, got, want)
	}
}

func finishJob(w *apitest.World, id fsm.JobID, o fsm.Outcome) {
	w.T.Helper()
	w.Assign(id, "a")
	w.Start(id)
	w.Finish(id, o)
}

var (
	passedJob = fsm.Outcome{Status: fsm.Passed}
	failedJob = fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Message: "exit code 2"}
)

func TestBuildOpensOnTheJobThatMatters(t *testing.T) {
	w, u := adminOnFollower(t)
	id := buildWithNeeds(w, "lint", "unit", "race", "docs", "deploy:docs")
	u.wantSelected("/builds/1", "Overview")
	w.Assign(job(id, 2), "a")
	w.Start(job(id, 2))
	u.wantSelected("/builds/1", "unit")
	finishJob(w, job(id, 4), passedJob)
	u.wantSelected("/builds/1", "deploy")
	finishJob(w, job(id, 3), failedJob)
	finishJob(w, job(id, 1), failedJob)
	u.wantSelected("/builds/1", "race") // it failed first
	u.wantSelected("/builds/1?tab=overview", "Overview")
	u.wantSelected("/builds/1?job=1.4", "docs")
	u.wantSelected("/jobs/1.2/log", "unit")
	got := joinMatches(listEntries, capture(t, u.page("/builds/1"), `(?s)id="job-rows"(.*?)</nav>`))
	if want := "Overview, Failed, race, lint, Awaiting approval, deploy, Other jobs, unit, docs, plan"; got != want {
		t.Errorf("list = %s, want %s", got, want)
	}

	id = w.Build()
	w.Assign(job(id, 0), "a")
	w.Start(job(id, 0))
	u.wantSelected("/builds/2", "Overview")
	w.Finish(job(id, 0), failedJob)
	u.wantSelected("/builds/2", "plan")
	w.Build("only")
	u.wantSelected("/builds/3", "only")
}

func TestBuildViewRejectsWrongSelections(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.PublicRead = []string{"acme/api"} }, "a")
	w.Build("test")
	private := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "private", Commit: fsm.Commit{
		Repo: "acme/private", SHA: sha, Ref: "refs/heads/main", Event: fsm.EventPush,
	}}}).Build
	w.Plan(private, "secret-job")
	for query, status := range map[string]int{
		"job=1.1": 200, "job=2.1": 404, "job=1.9": 404, "job=x": 422, "job=1.1&attempt=1": 404, "job=1.1&tab=x": 422,
		"job=1.1&tab=artifacts": 404, "job=1.1&tab=tests": 200, "job=1.1&tab=summary": 200,
	} {
		page := w.Nodes["a"].CallWithoutToken("GET", "/builds/1?"+query, "").Want(status).Body
		wantText(t, query, page, nil, []string{"secret-job", "<form"})
	}
}

func TestActionsOfTheBuildView(t *testing.T) {
	w, u := adminOnFollower(t)
	id := buildWithNeeds(w, "test", "lint", "deploy", "ship:test")
	want := func(u user, path, want string) {
		t.Helper()
		bar := capture(t, u.page(path), `(?s)id="actions"(.*?)id="facts"`)
		if got := joinMatches(actionNames, bar); got != want {
			t.Errorf("actions of %s = %q, want %q", path, got, want)
		}
	}
	want(u, "/builds/1", "Approve, Reject, Cancel build")
	want(u, "/builds/1?tab=overview", "Approve deploy…, Cancel build")
	want(u, "/jobs/1.1/log", "Approve deploy…, Cancel job, Cancel build")
	want(u.withToken(`{"name": "rita", "role": "reader"}`), "/jobs/1.1/log", "")
	finishJob(w, job(id, 1), failedJob)
	want(u, "/builds/1", "Approve deploy…, Retry failed, Retry job, Cancel build")
	w.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: id}})
	want(u, "/builds/1", "Retry failed, Retry job, Retry all, Run again")
	want(u, "/jobs/1.4/log", "Retry failed, Retry all, Run again")
	wantText(t, "a job that did not run", u.page("/jobs/1.4/log"), []string{"not run: test failed"}, []string{"(needs)"})
}

func TestLargeMatrixIsFolded(t *testing.T) {
	w, u := adminOnFollower(t)
	id, p := w.Build(), &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "compile"}}}
	var names []string
	for i := range 200 {
		names = append(names, fmt.Sprintf("test (%d)", i))
		p.Jobs = append(p.Jobs, pipeline.Job{Name: names[i], Of: "test", Needs: []string{"compile"}})
	}
	p.Jobs = append(p.Jobs, pipeline.Job{Name: "ship", Needs: names})
	finishJob(w, job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: p})
	finishJob(w, job(id, 1), passedJob)
	finishJob(w, job(id, 2), passedJob)
	finishJob(w, job(id, 152), failedJob)

	u.wantSelected("/builds/1", "test (150)")
	page := u.page("/builds/1?tab=overview")
	wantText(t, "the overview", page, []string{`<details data-key="test">`, "198 of 200 queued", `id="job-1.201"`}, nil)
	want := "/jobs/1.1/logpassedcompile: passed44, /jobs/1.152/logfailedtest: 1 of 200 failed2484"
	if got := joinMatches(graphBoxes, page); !strings.HasPrefix(got, want) || strings.Count(page, `class="edge"`) != 2 {
		t.Errorf("graph = %s with %d edges, want %s with 2", got, strings.Count(page, `class="edge"`), want)
	}
	wantText(t, "a job of the matrix", u.page("/jobs/1.9/log"), []string{`<details data-key="test" open>`}, nil)
}

func TestJobTabs(t *testing.T) {
	w, u := adminOnFollower(t)
	id := job(w.Build("test"), 1)
	w.Assign(id, "a")
	w.Must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: w.Ref(id), Message: "the node is gone"}})
	finishJob(w, id, fsm.Outcome{
		Status: fsm.Failed, Cause: fsm.CauseFailure, Summary: "**bold words**", Outputs: map[string]string{"tag": "v7"},
		Tests: &fsm.TestReport{Passed: 8, Failed: 1, Failures: []fsm.TestCase{{Name: "TestDoor", Text: hostile}}},
	})
	for query, want := range map[string][]string{
		"":                      {`href="/jobs/1.1/log?tab=tests"`, `href="/jobs/1.1/log?tab=summary"`, "attempt 2 of 2"},
		"tab=tests":             {"TestDoor", "alert(1)", "8 passed"},
		"tab=summary":           {"<strong>bold words</strong>"},
		"tab=details":           {`href="/jobs/1.1/log?attempt=1"`, "errored: node lost", "alpine", "v7", `id="trust"`},
		"attempt=1":             {"the node is gone", "The job was retried", `href="/jobs/1.1/log?attempt=1&amp;tab=details"`},
		"attempt=1&tab=tests":   {"The job has no test report."},
		"attempt=1&tab=details": {"attempt 1 of 2"},
	} {
		resp := u.get("/jobs/1.1/log?" + query).Want(200)
		wantPolicy(t, query, resp)
		wantText(t, query, resp.Body, want, nil)
	}
	wantText(t, "the overview", u.page("/builds/1?tab=overview"), []string{"8 passed", "<strong>bold words</strong>"}, nil)
}

// TestRefreshKeepsTheSelection checks the URL from which an open page updates itself.
func TestRefreshKeepsTheSelection(t *testing.T) {
	w, u := adminOnFollower(t)
	id := w.Build("test", "lint")
	w.Assign(job(id, 1), "a")
	w.Start(job(id, 1))
	w.Nodes["a"].Logs.Write(t, job(id, 1), 1, "a line of the log")
	page := u.page("/builds/1")
	wantText(t, "the page", page, []string{"a line of the log"}, nil)
	refresh := html.UnescapeString(capture(t, page, `data-refresh="([^"]+)"`))
	finishJob(w, job(id, 2), failedJob)
	u.wantSelected(refresh, "test")
	wantText(t, "the update", u.page(refresh), []string{"Retry failed"}, []string{"a line of the log"})
	w.Must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: w.Ref(job(id, 1)), Message: "gone"}})
	w.Assign(job(id, 1), "a")
	wantText(t, "the update after a retry", u.page(refresh), []string{"attempt 1 of 2", "The job was retried"}, nil)
}

func TestBuildLinksToItsRetries(t *testing.T) {
	w, u := adminOnFollower(t)
	finishJob(w, job(w.Build("test"), 1), failedJob)
	wantText(t, "a build without retries", u.page("/builds/1"), nil, []string{"retried as", "retry of"})
	u.post("/builds/1/retry", "", "key", "first", "failed", "yes").Want(303)
	finishJob(w, job(2, 1), passedJob)
	w.Build("test")
	u.post("/builds/1/retry", "", "key", "second").Want(303)
	for _, path := range []string{"/builds/1", "/jobs/1.1/log"} {
		retries := capture(t, u.page(path), `id="retries">(.*?)</li>`)
		got := joinMatches(regexp.MustCompile(`href="([^"]+)"|class="state (\w+)"`), retries)
		if want := "/builds/2, passed, /builds/4, queued"; got != want {
			t.Errorf("retries on %s = %s, want %s", path, got, want)
		}
	}
	wantText(t, "the retry", u.page("/builds/2"), []string{`retry of <a href="/builds/1">`}, []string{"retried as"})
}

// The retry keeps the failures of the other jobs, and a build opens on its first failure.
func TestRetryOfJobOpensThatJob(t *testing.T) {
	w, u := adminOnFollower(t)
	id := w.Build("lint", "test", "docs")
	finishJob(w, job(id, 1), failedJob)
	finishJob(w, job(id, 2), failedJob)
	u.wantSelected(u.post("/jobs/1.2/retry", "", "key", "in the same build").Want(303).Header.Get("Location"), "test")
	finishJob(w, job(id, 2), failedJob)
	finishJob(w, job(id, 3), passedJob)
	location := u.post("/jobs/1.2/retry", "", "key", "in a new build").Want(303).Header.Get("Location")
	u.wantSelected(location, "test")
	wantText(t, "the retry", u.page(location), []string{"retry of"}, nil)
}

func TestPassedAttemptShowsNoEarlierFailedTests(t *testing.T) {
	w, u := adminOnFollower(t)
	id := job(w.Build("test", "docs"), 1)
	failed := failedJob
	failed.Tests = &fsm.TestReport{Failed: 1, Failures: []fsm.TestCase{{Name: "TestTotal"}}}
	finishJob(w, id, failed)
	u.post("/jobs/1.1/retry", "").Want(303)
	finishJob(w, id, passedJob)
	for _, path := range []string{"/jobs/1.1/log", "/builds/1?tab=overview"} {
		wantText(t, path, u.page(path), nil, []string{"tab=tests"})
	}
	wantText(t, "the attempt that failed", u.page("/jobs/1.1/log?attempt=1&tab=tests"), []string{"TestTotal"}, nil)
}
