package web_test

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// startJobWithLog starts a job with the named steps and writes lines to its log. Each line starts with its step
// number and a space.
func startJobWithLog(w *apitest.World, names []string, lines ...string) fsm.JobID {
	w.T.Helper()
	id := w.Build()
	spec := pipeline.Job{Name: "test", Image: "alpine", Resources: pipeline.Resources{CPU: 100}}
	for _, name := range names {
		spec.Steps = append(spec.Steps, pipeline.Step{Name: name})
	}
	w.Assign(job(id, 0), "a")
	w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{spec}}})
	w.Assign(job(id, 1), "a")
	w.Start(job(id, 1))
	var records strings.Builder
	for _, line := range lines {
		step, text, _ := strings.Cut(line, " ")
		records.WriteString("2026-11-24T09:00:00.000Z\t" + step + "\t" + text + "\n")
	}
	if err := os.WriteFile(w.Nodes["a"].Logs.Path(job(id, 1), 1), []byte(records.String()), 0o600); err != nil {
		w.T.Fatal(err)
	}
	return job(id, 1)
}

var (
	logGroups = regexp.MustCompile(`(?s)<details( open)? data-step="(-?\d+)"(?: id="(step-\d+)")?><summary><b>([^<]*)</b>(.*?)</summary>(.*?)</details>`)
	statuses  = regexp.MustCompile(`class="state (\w+)"`)
	logLines  = regexp.MustCompile(`<p id="L(\d+)"(?: class="own")?><a href="#L(\d+)">(\d+)</a>(.*)</p>`)
)

// outlineLog summarizes a log page, with one entry per group and one per log line.
func outlineLog(t *testing.T, body string) (out []string) {
	t.Helper()
	for _, g := range logGroups.FindAllStringSubmatch(body, -1) {
		status := ""
		if m := statuses.FindStringSubmatch(g[5]); m != nil {
			status = m[1]
		}
		out = append(out, strings.TrimSpace(fmt.Sprintf("%s %s%s %s", g[4], status, g[1], g[3])))
		for _, l := range logLines.FindAllStringSubmatch(g[6], -1) {
			if l[1] != l[2] || l[1] != l[3] {
				t.Errorf("line ID, link and label differ: %s", l[0])
			}
			out = append(out, l[1]+": "+l[4])
		}
	}
	return out
}

// TestLogPageGroups checks the log page while the job runs and after it has ended.
func TestLogPageGroups(t *testing.T) {
	w := newWorld(t, nil, "a")
	id := startJobWithLog(w, []string{"build", "<b>test</b>", "clean", "publish"},
		"-1 fetched", "0 compiling", "0 \x1b[32mdone\x1b[0m", "1 \x1b[31m--- FAIL: <TestX>", "1 still red\x1b[0m", "2 cleaned", "1 late")
	page := w.Nodes["a"].Call("GET", "/jobs/1.1/log", "").Want(200)
	wantPolicy(t, "a running job's log", page)
	want := []string{
		"Preparing  open", "1: fetched", "build ended open step-0", "2: compiling", `3: <span class="term-fg32">done</span>`,
		"&lt;b&gt;test&lt;/b&gt; ended open step-1", `4: <span class="term-fg31">--- FAIL: &lt;TestX&gt;</span>`, `5: <span class="term-fg31">still red</span>`,
		"clean running open step-2", "6: cleaned", "&lt;b&gt;test&lt;/b&gt; ended open", "7: late",
	}
	if got := outlineLog(t, page.Body); !slices.Equal(got, want) {
		t.Errorf("running job: page outline:\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	for path, suffix := range map[string]string{"/jobs/1.1/log": `&amp;last=1/\d+"`, "/jobs/1.1/log?attempt=1": `&amp;attempt=1"`} {
		body := w.Nodes["a"].Call("GET", path, "").Want(200).Body
		if !regexp.MustCompile(`data-stream="/api/v1/jobs/1.1/logs/stream\?format=html&amp;offset=\d+` + suffix).MatchString(body) {
			t.Errorf("%s: missing or wrong stream URL:\n%s", path, body)
		}
	}
	at := time.Date(2026, 11, 24, 9, 0, 0, 0, time.UTC)
	w.Finish(id, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Message: "step test: exit status 3",
		LogBytes: 99, CPUTime: 2 * time.Minute, PeakMemory: 64 << 20, Steps: []fsm.StepResult{
			{Name: "build", Status: fsm.Passed, StartedAt: at, EndedAt: at.Add(2500 * time.Millisecond)},
			{Name: "<b>test</b>", Status: fsm.Failed, ExitCode: 3, StartedAt: at, EndedAt: at.Add(75 * time.Second),
				CPUTime: 90 * time.Second, PeakMemory: 48 << 20},
			{Name: "clean", Status: fsm.Passed}, {Name: "publish", Status: fsm.Skipped},
		}})
	page = w.Nodes["a"].Call("GET", "/jobs/1.1/log?attempt=1", "").Want(200)
	wantPolicy(t, "a finished job's log", page)
	var headers []string
	for _, line := range outlineLog(t, page.Body) {
		if !strings.Contains(line, ": ") {
			headers = append(headers, line)
		}
	}
	want = []string{"Preparing", "build passed step-0", "&lt;b&gt;test&lt;/b&gt; failed open step-1",
		"clean passed step-2", "&lt;b&gt;test&lt;/b&gt; failed open", "publish skipped step-3"}
	if !slices.Equal(headers, want) {
		t.Errorf("finished job: groups:\n%s\nwant\n%s", strings.Join(headers, "\n"), strings.Join(want, "\n"))
	}
	for _, text := range []string{`href="#L4">First failure`, "2.5 s", "1 min 15 s", "CPU 1 min 30 s", "48 MiB", "CPU 2 min 0 s", "memory 64 MiB", "exit 3", "step test: exit status 3", `download="job-1.1-1.log"`} {
		if !strings.Contains(page.Body, text) {
			t.Errorf("page does not contain %q:\n%s", text, page.Body)
		}
	}
	if strings.Contains(page.Body, "data-stream") {
		t.Error("a finished job's page has a stream URL")
	}
	part := w.Nodes["a"].Call("GET", "/jobs/1.1/log/heads?attempt=1&seen=2", "").Want(200).Body
	if !strings.Contains(part, `id="step-1-sum"`) || !strings.Contains(part, "exit 3") || strings.Contains(part, "<html") || strings.Contains(part, "<b>test") {
		t.Errorf("unexpected headers fragment: %s", part)
	}
}

// TestLogPageOfALostAttempt checks that the page keeps streaming for the next attempt, unless the lost attempt was
// requested explicitly.
func TestLogPageOfALostAttempt(t *testing.T) {
	w := newWorld(t, nil, "a")
	id := startJobWithLog(w, []string{"build"}, "0 one")
	w.Must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: w.Ref(id), Message: "gone"}})
	wantText(t, "the job's log", w.Nodes["a"].Call("GET", "/jobs/1.1/log", "").Want(200).Body, []string{"errored: node lost", `data-stream="`}, nil)
	wantText(t, "the attempt's log", w.Nodes["a"].Call("GET", "/jobs/1.1/log?attempt=1", "").Want(200).Body, []string{"errored: node lost"}, []string{`data-stream="`})
}

// TestLogPageBeforeJobStarts checks that a queued job's page says why it waits, and that its URLs work once the
// job starts.
func TestLogPageBeforeJobStarts(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Build("test")
	page := w.Nodes["a"].Call("GET", "/jobs/1.1/log", "").Want(200)
	if !strings.Contains(page.Body, "not enough CPU for 1.1") || !strings.Contains(page.Body, `data-stream="/api/v1/jobs/1.1/logs/stream?format=html&amp;offset=0"`) {
		t.Errorf("unexpected page: %s", page.Body)
	}
	urls := regexp.MustCompile(`data-more="([^"]+)" data-find="([^"]+)"`).FindStringSubmatch(page.Body)
	if urls == nil {
		t.Fatalf("page has no data-more and data-find URLs: %s", page.Body)
	}
	w.Assign(job(1, 1), "a")
	w.Start(job(1, 1))
	w.Nodes["a"].Logs.Write(t, job(1, 1), 1, "hello")
	for i, add := range []struct{ query, want string }{{"from=1&to=1", "hello"}, {"q=hello", `"total":1`}} {
		path, query, _ := strings.Cut(urls[i+1], "?")
		resp := w.Nodes["a"].Call("GET", path+"?"+add.query+"&"+query, "").Want(200)
		if !strings.Contains(resp.Body, add.want) {
			t.Errorf("after the job started, %s returned %s", path, resp.Body)
		}
	}
}

// TestFollowLogAsHTML interrupts the stream and resumes it on another node.
func TestFollowLogAsHTML(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	startJobWithLog(w, []string{"build"}, "0 <first>", "0 \x1b[31msecond\x1b[0m", "0 \x1b]8;;javascript:alert(1)\x07third")
	lines := func(s *apitest.Events, n int) (out []api.LogLine, last string) {
		for len(out) < n {
			e := s.Next()
			if e.Name != "line" {
				continue
			}
			var line api.LogLine
			if err := json.Unmarshal([]byte(e.Data), &line); err != nil {
				t.Fatal(err)
			}
			out, last = append(out, line), e.ID
		}
		return out, last
	}
	const path = "/api/v1/jobs/1.1/logs/stream?format=html&attempt=1&offset=0"
	first, lastID := lines(w.Nodes["a"].Stream(path), 2)
	rest, _ := lines(w.Nodes["b"].Stream(path, "Last-Event-ID", lastID), 1)
	var got []string
	for _, line := range append(first, rest...) {
		if line.Text != "" {
			t.Errorf("HTML stream also contains plain text: %q", line.Text)
		}
		got = append(got, line.HTML)
	}
	want := []string{"&lt;first&gt;", `<span class="term-fg31">second</span>`, "third"}
	if !slices.Equal(got, want) {
		t.Errorf("stream lines = %q, want %q", got, want)
	}
	w.Nodes["a"].Call("GET", "/api/v1/jobs/1.1/logs?format=html", "").Want(422)
	w.Nodes["a"].Call("GET", "/api/v1/jobs/1.1/logs/stream?format=ndjson", "").Want(422)
}

// TestLongLogPage checks that the page of a long log has some lines, and placeholders for the rest.
func TestLongLogPage(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	var lines []string
	for i := range 100_000 {
		text := fmt.Sprint("line ", i+1, ".")
		if i == 59_999 {
			text = "\x1b[31mred from here"
		}
		lines = append(lines, []string{"0 ", "1 ", "0 "}[i/40_000]+text)
	}
	id := startJobWithLog(w, []string{"build", "test"}, lines...)
	body := w.Nodes["b"].Call("GET", "/jobs/1.1/log", "").Want(200).Body
	wantText(t, "a running job", body, []string{
		`<p id="L1"><a href="#L1">1</a>line 1.</p>`, `<p id="L99501"><a href="#L99501">99501</a><span class="term-fg31">line 99501.</span></p>`, ">line 100000.<",
		`<p class="gap" data-from="1002" data-to="40000">Lines 1002 to 40000 are not shown. <a href="/api/v1/jobs/1.1/logs?attempt=1">`,
		`data-from="40001" data-to="80000"`, `data-from="80001" data-to="99500"`, `data-stream="`,
	}, []string{">line 1002.<", ">line 99500.<"})
	if len(body) > 400_000 {
		t.Errorf("the page has %d bytes", len(body))
	}
	w.Finish(id, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, LogBytes: 99,
		Steps: []fsm.StepResult{{Name: "build", Status: fsm.Passed}, {Name: "test", Status: fsm.Failed, ExitCode: 1}}})
	body = w.Nodes["b"].Call("GET", "/jobs/1.1/log", "").Want(200).Body
	wantText(t, "a failed job", body, []string{`href="#L80000">First failure`, `>80000</a><span class="term-fg31">line 80000.</span>`, `>79501</a>`, `data-from="40001" data-to="79500"`, `>100000</a>`, `data-from="1" data-to="40000"`}, []string{`id="L1"`})
	wantText(t, "the headers fragment", w.Nodes["b"].Call("GET", "/jobs/1.1/log/heads", "").Want(200).Body, []string{`data-failure="80000"`}, nil)

	more := w.Nodes["b"].Call("GET", "/jobs/1.1/log/lines?attempt=1&from=59999&to=60001", "").Want(200).Body
	want := `<p id="L59999"><a href="#L59999">59999</a>line 59999.</p>
<p id="L60000"><a href="#L60000">60000</a><span class="term-fg31">red from here</span></p>
<p id="L60001"><a href="#L60001">60001</a><span class="term-fg31">line 60001.</span></p>
`
	if more != want {
		t.Errorf("fetched lines:\n%s\nwant\n%s", more, want)
	}
	if got := w.Nodes["b"].Call("GET", "/jobs/1.1/log/lines?attempt=1&from=100001&to=100500", "").Want(200).Body; got != "" {
		t.Errorf("lines past the end = %q, want none", got)
	}
	for _, q := range []string{"from=0&to=1", "from=5&to=4", "from=1", "to=1"} {
		w.Nodes["b"].Call("GET", "/jobs/1.1/log/lines?attempt=1&"+q, "").Want(422)
	}
	var found api.FoundLines
	w.Nodes["b"].Call("GET", "/api/v1/jobs/1.1/logs/search?q=LINE+777.", "").Want(200).Decode(&found)
	if !slices.Equal(found.Lines, []int{777}) || found.Total != 1 || found.Searched != 100_000 {
		t.Errorf("found %+v", found)
	}
	w.Nodes["b"].Call("GET", "/api/v1/jobs/1.1/logs/search?q=line", "").Want(200).Decode(&found)
	if len(found.Lines) != 10_000 || found.Total != 99_999 {
		t.Errorf("found %d lines of %d", len(found.Lines), found.Total)
	}
}

// TestLogPageOfWideLines checks that long lines are limited by the page's byte budget.
func TestLogPageOfWideLines(t *testing.T) {
	w := newWorld(t, nil, "a")
	var lines []string
	for i := range 1200 {
		lines = append(lines, fmt.Sprintf("0 %d%s", i+1, strings.Repeat("&", 4000)))
	}
	startJobWithLog(w, []string{"build"}, lines...)
	body := w.Nodes["a"].Call("GET", "/jobs/1.1/log", "").Want(200).Body
	wantText(t, "the page", body, []string{`id="L1200"`, `class="gap" data-from="2" data-to="11`}, nil)
	if len(body) > 250_000 {
		t.Errorf("the page has %d bytes", len(body))
	}
	more := w.Nodes["a"].Call("GET", "/jobs/1.1/log/lines?attempt=1&from=1&to=500", "").Want(200).Body
	if n := strings.Count(more, "<p "); n < 2 || n > 20 || !strings.HasPrefix(more, `<p id="L1">`) {
		t.Errorf("got %d lines in one response, want 2 to 20 starting at line 1", n)
	}
}

// TestLogPageOfParallelSteps checks a log in which two steps alternate on every line.
func TestLogPageOfParallelSteps(t *testing.T) {
	w := newWorld(t, nil, "a")
	var lines []string
	for i := range 1000 {
		lines = append(lines, fmt.Sprintf("%d line %d.", i%2, i+1))
	}
	id := startJobWithLog(w, []string{"unit", "lint"}, lines...)
	w.Finish(id, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, LogBytes: 99,
		Steps: []fsm.StepResult{{Name: "unit", Status: fsm.Passed}, {Name: "lint", Status: fsm.Passed}}})
	body := w.Nodes["a"].Call("GET", "/jobs/1.1/log", "").Want(200).Body
	if n := strings.Count(body, " data-step="); n != 201 {
		t.Errorf("the page has %d groups, want 200 and one for the rest", n)
	}
	wantText(t, "the page", body, []string{"Parallel steps", `id="L1000"`, `id="L500"`}, []string{`class="gap"`})
}

func TestLogPageAndWhyShowWhatIsWithheld(t *testing.T) {
	w := newWorld(t, nil, "a")
	c := fsm.Commit{Repo: "acme/api", SHA: "aaaa", Ref: "refs/pull/7/head", Event: fsm.EventPullRequest, Fork: true}
	plan := job(w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "k", Commit: c}}).Build, 0)
	w.Assign(plan, "a")
	w.Finish(plan, fsm.Outcome{
		Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "test", Secrets: []string{"NPM_TOKEN"}}}},
	})
	want := []string{"the pull request is from a fork", "secret NPM_TOKEN", "the build has the trust level fork"}
	for _, path := range []string{"/jobs/1.1/log", "/api/v1/jobs/1.1/why"} {
		wantText(t, path, w.Nodes["a"].Call("GET", path, "").Want(200).Body, want, nil)
	}
}
