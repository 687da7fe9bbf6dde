package web_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// failJob runs a job on node a and fails its step. Each record is a step index, a tab and text. Record i is logged at
// 09:00:00 plus i milliseconds.
func failJob(t *testing.T, w *apitest.World, id fsm.JobID, records ...string) {
	t.Helper()
	w.Assign(id, "a")
	w.Start(id)
	var log strings.Builder
	for i, record := range records {
		fmt.Fprintf(&log, "2026-11-24T09:00:%02d.%03dZ\t%s\n", i/1000, i%1000, record)
	}
	if err := os.WriteFile(w.Nodes["a"].Logs.Path(id, 1), []byte(log.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	w.Finish(id, fsm.Outcome{
		Status: fsm.Failed, Cause: fsm.CauseFailure, Message: "exit code 2", LogBytes: int64(log.Len()),
		Steps: []fsm.StepResult{{Name: "step", Status: fsm.Failed, ExitCode: 2}},
	})
}

func numberedOutput(n int) (records []string) {
	for i := range n {
		records = append(records, fmt.Sprintf("0\toutput %d.", i+1))
	}
	return records
}

func TestFailedJobComesFirst(t *testing.T) {
	w, u := adminOnFollower(t)
	id := w.Build("lint", "test")
	w.Assign(job(id, 1), "a")
	w.Finish(job(id, 1), fsm.Outcome{Status: fsm.Passed})
	records := append([]string{"00\t$ earlier command", "0\tearlier output", "00\t$ make \\", "00\t> test"}, numberedOutput(30)...)
	failJob(t, w, job(id, 2), append(records, "1\tanother step", "0\t"+hostile, "-1\tcleaning up")...)

	page := u.page("/builds/1")
	cause := func(page string) string { return capture(t, page, `(?s)id="job-cause"(.*?)class="job-log"`) }
	wantText(t, "the failed build", cause(page),
		[]string{`$ make \`, "&gt; test", "output 12.", "output 30.", "alert(1)", `href="#L36"`},
		[]string{"earlier", "output 11.", "another step", "cleaning up"})

	id = w.Build("test")
	failJob(t, w, job(id, 1), "-1\tpulling the image", "-1\tno such image")
	wantText(t, "a step without output", cause(u.page("/builds/2")), []string{"no such image"}, []string{`class="command"`})

	id = w.Build("test")
	failJob(t, w, job(id, 1), "0\toutput")
	w.Nodes["a"].Down = true
	w.Elect("b")
	wantText(t, "the log's node is down", u.page("/builds/3"), []string{"is unreachable", "exit code 2"}, nil)
}

func TestLogTimestamps(t *testing.T) {
	w, u := adminOnFollower(t)
	failJob(t, w, job(w.Build("test"), 1), numberedOutput(1200)...)
	wantText(t, "by default", u.page("/jobs/1.1/log?attempt=1"),
		[]string{`href="/jobs/1.1/log?attempt=1&amp;timestamps=1"`}, []string{"data-time"})
	wantText(t, "with timestamps", u.page("/jobs/1.1/log?timestamps=1"), []string{
		`data-time="09:00:00.000">1</a>output 1.`, `data-time="09:00:01.199">1200</a>output 1200.`,
		`data-more="/jobs/1.1/log/lines?attempt=1&amp;timestamps=1"`, `href="/jobs/1.1/log">Hide timestamps`,
	}, nil)
	wantText(t, "lines that load later", u.page("/jobs/1.1/log/lines?from=500&to=501&timestamps=1"),
		[]string{`data-time="09:00:00.499">500<`, `data-time="09:00:00.500">501<`}, nil)
}

func TestPipelineFile(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.PublicRead = []string{"acme/api"} }, "a", "b", "c")
	u := user{t, w.Nodes["b"], w.Nodes["b"].SignIn()}
	const path = "/api/v1/builds/1/pipeline"
	id := w.Build()
	u.node.Call("GET", path, "").WantProblem(409, api.CodeConflict)
	w.Plan(id, "test")
	w.Assign(job(id, 1), "c")
	u.node.Call("GET", path, "").WantProblem(404, api.CodeNotFound)

	content := "steps:\r\n  - command: " + hostile + "\r\n"
	w.Nodes["a"].PipelineFile, w.Nodes["c"].PipelineFile = []byte("\ufeff"+content), []byte(content)
	var file api.PipelineFile
	u.node.Call("GET", path, "").Want(200).Decode(&file)
	if want := (api.PipelineFile{Path: "ci.yml", Content: content}); file != want {
		t.Errorf("file = %q, want %q", file, want)
	}
	wantText(t, "the build page", u.page("/builds/1"), []string{`href="/builds/1/pipeline"`}, nil)
	wantText(t, "the file's page", u.page("/builds/1/pipeline"), []string{"<h1>ci.yml</h1>", `">1</span>steps:</p>`, "alert(1)"}, nil)

	u.node.CallWithoutToken("GET", path, "").Want(401) // public read does not cover source code
	outsider := u.withToken(`{"name":"other","role":"admin","repos":["other/repo"]}`)
	outsider.get(path).Want(404)
	outsider.get("/builds/1/pipeline").Want(404)

	w.Elect("b")
	w.Nodes["a"].Down = true
	u.node.Call("GET", path, "").Want(200) // from the node that ran a job
	w.Nodes["c"].Down = true
	u.node.Call("GET", path, "").WantProblem(503, api.CodeNodeUnreachable)
}

func TestPipelineFileShowsWorkflows(t *testing.T) {
	w := newWorld(t, nil, "a")
	u := user{t, w.Nodes["a"], w.Nodes["a"].SignIn()}
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	w.Plan(w.Build(), "test")
	const page, warningLink = "/builds/1/pipeline", "/builds/1/pipeline?file=.github/workflows/b.yml"
	u.get(warningLink).Want(404) // they are not part of the build
	w.Must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: "workflows", Value: "true"}}}})
	wantText(t, "without a pipeline file", u.page(page), []string{"on: push"}, nil)
	w.Nodes["a"].PipelineFile = []byte("steps: []")
	wantText(t, "with a pipeline file", u.page(page), []string{"steps: []"}, nil)
	wantText(t, "the link of a warning", u.page(warningLink), []string{"on: schedule"}, nil)
}

func TestPagesLinkToForge(t *testing.T) {
	w, u := adminOnFollower(t)
	const forge = `href="https://github.com/acme/api/`
	for i, c := range []fsm.Commit{
		{Ref: "refs/heads/fix", Event: fsm.EventPush}, {Ref: "refs/pull/7/head", Event: fsm.EventPullRequest, PullRequest: 7},
	} {
		c.Repo, c.CloneURL, c.SHA = "acme/api", "https://github.com/acme/api.git", sha
		w.Plan(w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint(i), Commit: c}}).Build, "test")
	}
	for path, links := range map[string][]string{
		"/": {"tree/fix", "pull/7"}, "/builds/1": {"tree/fix"}, "/builds/2": {"pull/7"}, "/jobs/2.1/log": {"pull/7"},
	} {
		for _, link := range append(links, "commit/"+sha) {
			wantText(t, path, u.page(path), []string{forge + link + `"`}, nil)
		}
	}
}
