package api_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/junit"
)

// finishWithArtifacts finishes a job on node at, which stores files as the job's artifacts.
func finishWithArtifacts(w *apitest.World, id fsm.JobID, at fsm.NodeID, expire time.Time, files map[string]string) fsm.Artifacts {
	w.T.Helper()
	dir := w.T.TempDir()
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
			w.T.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			w.T.Fatal(err)
		}
	}
	var packed bytes.Buffer
	sum, err := archive.Pack(context.Background(), &packed, archive.PackOptions{Places: archive.Places{Root: dir}, Paths: []string{"."}})
	if err != nil {
		w.T.Fatal(err)
	}
	digest, size, err := w.Nodes[at].Blobs.Put(context.Background(), &packed, 1<<20)
	if err != nil {
		w.T.Fatal(err)
	}
	artifacts := fsm.Artifacts{Archive: fsm.Blob{Digest: digest, Size: size, Holders: []fsm.NodeID{at}}, Files: sum.Files, Bytes: sum.Bytes, ExpireAt: expire}
	w.Assign(id, at)
	w.Finish(id, fsm.Outcome{Status: fsm.Passed, Artifacts: &artifacts})
	return artifacts
}

func TestArtifacts(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	n := w.Nodes["a"]
	id := w.Build("dist", "old", "nothing")
	const page = "<script>alert(1)</script>"
	artifacts := finishWithArtifacts(w, job(id, 1), "b", time.Time{}, map[string]string{"dist/app": "program", "dist/in dex\".html": page})
	finishWithArtifacts(w, job(id, 2), "b", time.Now().Add(-time.Hour), map[string]string{"x": "y"})

	var list api.ArtifactList
	n.Call("GET", "/api/v1/jobs/1.1/artifacts", "").Want(200).Into(&list)
	if len(list.Files) != 2 || list.Files[0].Path != "dist/app" || list.Files[0].Size != 7 || list.Attempt != 1 || list.Artifacts.Files != 2 {
		t.Errorf("artifact list %+v", list)
	}
	file := n.Call("GET", "/api/v1/jobs/1.1/artifacts/file?path=dist/app", "").Want(200)
	if file.Body != "program" || file.Header.Get("Content-Length") != "7" {
		t.Errorf("%q, %v", file.Body, file.Header)
	}
	// A browser must never render job output in narwhal's origin.
	html := n.Call("GET", "/api/v1/jobs/1.1/artifacts/file?path=dist/in%20dex%22.html", "").Want(200)
	if html.Body != page || html.Header.Get("Content-Type") != "application/octet-stream" || html.Header.Get("X-Content-Type-Options") != "nosniff" ||
		!strings.HasPrefix(html.Header.Get("Content-Disposition"), "attachment") {
		t.Errorf("%q, %v", html.Body, html.Header)
	}
	if all := n.Call("GET", "/api/v1/jobs/1.1/artifacts/archive", "").Want(200); int64(len(all.Body)) != artifacts.Archive.Size {
		t.Errorf("the archive has %d bytes, want %d", len(all.Body), artifacts.Archive.Size)
	}
	for _, path := range []string{"nothing", "../dist/app", "/etc/passwd", "dist", ""} {
		n.Call("GET", "/api/v1/jobs/1.1/artifacts/file?path="+path, "").WantProblem(404, api.CodeNotFound)
	}
	n.Call("GET", "/api/v1/jobs/1.2/artifacts", "").Want(200) // the last job may still need them
	w.Assign(job(id, 3), "a")
	w.Finish(job(id, 3), fsm.Outcome{Status: fsm.Passed})
	n.Call("GET", "/api/v1/jobs/1.2/artifacts", "").WantProblem(410, api.CodeGone)
	n.Call("GET", "/api/v1/jobs/1.3/artifacts", "").WantProblem(404, api.CodeNotFound)
	n.Call("GET", "/api/v1/jobs/1.1/artifacts/archive?attempt=2", "").WantProblem(404, api.CodeNotFound)
	n.Call("GET", "/api/v1/jobs/1.1/artifacts/archive?attempt=x", "").WantProblem(422, api.CodeInvalid)
	if n.Bare("GET", "/api/v1/jobs/1.1/artifacts/archive", "").Status != 401 {
		t.Error("download succeeded without a token")
	}
	w.Nodes["b"].Down = true
	n.Call("GET", "/api/v1/jobs/1.1/artifacts", "").WantProblem(503, api.CodeNodeUnreachable)
}

// The artifact list is truncated at its limit, and reports that.
func TestManyArtifacts(t *testing.T) {
	w := newWorld(t, nil, "a")
	files := make(map[string]string)
	for i := range 10_003 {
		files[strconv.Itoa(i)] = ""
	}
	finishWithArtifacts(w, job(w.Build("many"), 1), "a", time.Time{}, files)
	var list api.ArtifactList
	w.Nodes["a"].Call("GET", "/api/v1/jobs/1.1/artifacts", "").Want(200).Into(&list)
	if len(list.Files) != 10_000 || !list.More || list.Artifacts.Files != 10_003 {
		t.Errorf("%d files listed, more %v, of %d", len(list.Files), list.More, list.Artifacts.Files)
	}
}

// report returns a test report with the given passed and failed tests.
func report(passed, failed []string) *fsm.TestReport {
	var r junit.Reports
	for _, name := range passed {
		r.Add("r.xml", strings.NewReader(`<testsuite name="s"><testcase name="`+name+`"/></testsuite>`))
	}
	for _, name := range failed {
		r.Add("r.xml", strings.NewReader(`<testsuite name="s"><testcase name="`+name+`"><failure>boom</failure></testcase></testsuite>`))
	}
	return r.Report()
}

func TestBuildTests(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	first, second := w.Build("unit", "lint"), w.Build("unit")
	w.Assign(job(first, 1), "a")
	w.Finish(job(first, 1), fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Tests: report([]string{"three", "four"}, []string{"one", "two"})})
	w.Assign(job(second, 1), "a")
	w.Finish(job(second, 1), fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Tests: report([]string{"three", "one"}, []string{"two", "five"})})

	for _, id := range []string{"1", "2"} {
		var got api.BuildTests
		n.Call("GET", "/api/v1/builds/"+id+"/tests", "").Want(200).Into(&got)
		if len(got.Jobs) != 1 || got.Jobs[0].Name != "unit" || got.Passed+got.Failed != 4 {
			t.Fatalf("build %s: %+v", id, got)
		}
		if f := got.Jobs[0].Flaky; len(f) != 1 || f[0].Name != "one" {
			t.Errorf("build %s: flaky tests %+v, want only the test named one", id, f)
		}
	}
	n.Call("GET", "/api/v1/builds/9/tests", "").WantProblem(404, api.CodeNotFound)
}

func TestPeerCacheRoute(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	post := func(at fsm.NodeID, body string) (int, string) {
		resp, err := apitest.Client.Post(w.Nodes[at].Private.URL+api.CachePath, "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		var text bytes.Buffer
		if _, err := text.ReadFrom(resp.Body); err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, text.String()
	}
	find := `{"find":{"repo":"acme/api","scopes":["repo"],"key":"k-2","restore":["k-"]}}`
	if status, _ := post("a", find); status != 204 {
		t.Errorf("find in an empty cache: status %d", status)
	}
	save := `{"save":{"entry":{"repo":"acme/api","scope":"repo","key":"k-1","blob":{"digest":"` + strings.Repeat("ab", 32) + `","size":7}}}}`
	if status, text := post("a", save); status != 204 {
		t.Errorf("save: status %d %s", status, text)
	}
	if status, text := post("a", find); status != 200 || !strings.Contains(text, `"k-1"`) {
		t.Errorf("find after save: status %d %s", status, text)
	}
	if status, _ := post("b", find); status != 503 {
		t.Errorf("find on a follower: status %d", status)
	}
	if status, _ := post("a", `{`); status != 422 {
		t.Errorf("bad body: status %d", status)
	}
	if status := w.Nodes["a"].Call("POST", api.CachePath, find).Status; status != 404 {
		t.Errorf("on the public port: status %d", status)
	}
}
