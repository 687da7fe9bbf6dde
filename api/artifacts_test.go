package api_test

import (
	"bytes"
	"context"
	"net/url"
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
	sum, err := archive.Pack(context.Background(), &packed, archive.PackOptions{
		Root: dir, Paths: []string{"."},
	})
	if err != nil {
		w.T.Fatal(err)
	}
	digest, size, err := w.Nodes[at].Blobs.Put(context.Background(), &packed, 1<<20)
	if err != nil {
		w.T.Fatal(err)
	}
	artifacts := fsm.Artifacts{
		Archive: fsm.Blob{Digest: digest, Size: size, Holders: []fsm.NodeID{at}}, Files: sum.Files, Bytes: sum.Bytes,
		ExpireAt: expire,
	}
	w.Assign(id, at)
	w.Finish(id, fsm.Outcome{Status: fsm.Passed, Artifacts: &artifacts})
	return artifacts
}

func TestArtifacts(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	n := w.Nodes["a"]
	id := w.Build("dist", "old", "nothing")
	const page = "<script>alert(1)</script>"
	artifacts := finishWithArtifacts(w, job(id, 1), "b", time.Time{}, map[string]string{
		"dist/app": "program", "dist/in dex\".html": page,
	})
	finishWithArtifacts(w, job(id, 2), "b", time.Now().Add(-time.Hour), map[string]string{"x": "y"})

	var list api.ArtifactList
	n.Call("GET", "/api/v1/jobs/1.1/artifacts", "").Want(200).Decode(&list)
	if len(list.Files) != 2 || list.Files[0].Path != "dist/app" || list.Files[0].Size != 7 || list.Attempt != 1 ||
		list.Artifacts.Files != 2 {
		t.Errorf("artifact list %+v", list)
	}
	file := n.Call("GET", "/api/v1/jobs/1.1/artifacts/file?path=dist/app", "").Want(200)
	if file.Body != "program" || file.Header.Get("Content-Length") != "7" {
		t.Errorf("%q, %v", file.Body, file.Header)
	}
	// A browser must never render job output in narwhal's origin.
	html := n.Call("GET", "/api/v1/jobs/1.1/artifacts/file?path=dist/in%20dex%22.html", "").Want(200)
	if html.Body != page || html.Header.Get("Content-Type") != "application/octet-stream" ||
		html.Header.Get("X-Content-Type-Options") != "nosniff" ||
		!strings.HasPrefix(html.Header.Get("Content-Disposition"), "attachment") {
		t.Errorf("%q, %v", html.Body, html.Header)
	}
	if all := n.Call("GET", "/api/v1/jobs/1.1/artifacts/archive",
		"").Want(200); int64(len(all.Body)) != artifacts.Archive.Size {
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
	if n.CallWithoutToken("GET", "/api/v1/jobs/1.1/artifacts/archive", "").Status != 401 {
		t.Error("download succeeded without a token")
	}
	w.Nodes["b"].Down = true
	n.Call("GET", "/api/v1/jobs/1.1/artifacts", "").WantProblem(503, api.CodeNodeUnreachable)
}

func TestArtifactNamesThatAreNotUTF8(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	files := map[string]string{"caf\xe8.txt": "grave", "caf\xe9.txt": "acute"}
	finishWithArtifacts(w, job(w.Build("dist"), 1), "a", time.Time{}, files)
	var list api.ArtifactList
	n.Call("GET", "/api/v1/jobs/1.1/artifacts", "").Want(200).Decode(&list)
	for path, want := range map[string]string{list.Files[0].Path: "grave", list.Files[1].Path: "acute", "caf\xe9.txt": "acute"} {
		if got := n.Call("GET", "/api/v1/jobs/1.1/artifacts/file?path="+url.QueryEscape(path), "").Want(200); got.Body != want {
			t.Errorf("%q contains %q, want %q", path, got.Body, want)
		}
	}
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
	w.Nodes["a"].Call("GET", "/api/v1/jobs/1.1/artifacts", "").Want(200).Decode(&list)
	if len(list.Files) != 10_000 || !list.More || list.Artifacts.Files != 10_003 {
		t.Errorf("%d files listed, more %v, of %d", len(list.Files), list.More, list.Artifacts.Files)
	}
}
