package web_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/fsm"
)

// TestVisitors checks that an anonymous user of a public repository sees no errors about private data and no links
// to it.
func TestVisitors(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.PublicRead = []string{"*"} }, "a")
	n := w.Nodes["a"]
	id := w.Build("dist", "waits")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "app"), []byte("program"), 0o600); err != nil {
		t.Fatal(err)
	}
	var packed bytes.Buffer
	sum, err := archive.Pack(t.Context(), &packed, archive.PackOptions{Root: dir, Paths: []string{"."}})
	if err != nil {
		t.Fatal(err)
	}
	digest, size, err := n.Blobs.Put(t.Context(), &packed, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	w.Assign(job(id, 1), "a")
	w.Finish(job(id, 1), fsm.Outcome{Status: fsm.Passed, Artifacts: &fsm.Artifacts{
		Archive: fsm.Blob{Digest: digest, Size: size, Holders: []fsm.NodeID{"a"}}, Files: sum.Files, Bytes: sum.Bytes,
	}})
	cookie := n.SignIn()
	const why, file, all = "Waiting because", `href="/api/v1/jobs/1.1/artifacts/file?`, "Download all"
	wantText(t, "build page, anonymous", n.CallWithoutToken("GET", "/builds/1", "").Want(200).Body, []string{`id="job-1.2"`}, []string{why, "Wait reason unavailable", "requires the role"})
	wantText(t, "build page, signed in", n.CallWithoutToken("GET", "/builds/1", "", "Cookie", cookie).Want(200).Body, []string{why}, nil)
	const schedules = `href="/repos/acme/api?tab=schedules"`
	wantText(t, "repository page, anonymous", n.CallWithoutToken("GET", "/repos/acme/api", "").Want(200).Body,
		[]string{"/badges/acme/api.svg"}, []string{schedules, "?tab=deployments", "/settings/"})
	wantText(t, "repository page, signed in",
		n.CallWithoutToken("GET", "/repos/acme/api", "", "Cookie", cookie).Want(200).Body, []string{schedules}, nil)
	wantText(t, "artifacts page, anonymous", n.CallWithoutToken("GET", "/jobs/1.1/artifacts", "").Want(200).Body,
		[]string{"app", "Sign in to download"}, []string{file, all})
	wantText(t, "artifacts page, signed in",
		n.CallWithoutToken("GET", "/jobs/1.1/artifacts", "", "Cookie", cookie).Want(200).Body, []string{file, all}, nil)
}
