package results

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const createArtifact = "ArtifactService/CreateArtifact"

func zipOf(t *testing.T, files map[string]string) string {
	t.Helper()
	var out bytes.Buffer
	z := zip.NewWriter(&out)
	for name, text := range files {
		w, err := z.Create(name)
		must(t, err)
		_, err = io.WriteString(w, text)
		must(t, err)
	}
	must(t, z.Close())
	return out.String()
}

// upload uploads an artifact, and checks the status of the last request. fields are added to the first.
func (j *job) upload(status int, name, fields, content string) (id string) {
	j.t.Helper()
	created := j.twirp(200, createArtifact, fmt.Sprintf(`{"name":%q%s}`, name, fields))
	j.do(201, "PUT", created.field("signed_upload_url"), content)
	return j.twirp(status, "ArtifactService/FinalizeArtifact", fmt.Sprintf(`{"name":%q,"size":"%d","hash":"sha256:%x"}`,
		name, len(content), sha256.Sum256([]byte(content)))).field("artifact_id")
}

func (j *job) uploadZip(name string, files map[string]string) (id string) {
	j.t.Helper()
	return j.upload(200, name, `,"version":4`, zipOf(j.t, files))
}

func (j *job) download(name string) reply {
	j.t.Helper()
	signed := j.twirp(200, "ArtifactService/GetSignedArtifactURL", fmt.Sprintf(`{"name":%q}`, name))
	return j.do(200, "GET", signed.field("signed_url"), "")
}

func (j *job) downloadZip(name string) map[string]string {
	j.t.Helper()
	r, files := j.download(name), make(map[string]string)
	z, err := zip.NewReader(strings.NewReader(r.body), int64(len(r.body)))
	must(j.t, err)
	for _, f := range z.File {
		content, err := f.Open()
		must(j.t, err)
		data, err := io.ReadAll(content)
		must(j.t, err)
		files[f.Name] = string(data)
		if f.Flags&zipDescriptor != 0 || r.header.Get("Content-Type") != zipType {
			j.t.Errorf("%s cannot be unzipped as a stream", f.Name)
		}
	}
	return files
}

// list returns NAME=ID for each artifact that matches the filter.
func (j *job) list(filter string) string {
	j.t.Helper()
	var out struct{ Artifacts []map[string]string }
	must(j.t, json.Unmarshal([]byte(j.twirp(200, "ArtifactService/ListArtifacts", filter).body), &out))
	var all []string
	for _, a := range out.Artifacts {
		all = append(all, a["name"]+"="+a["database_id"])
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestArtifactsV4(t *testing.T) {
	const name = "dist (linux, é)"
	files := map[string]string{"app": "program", "docs/é.txt": "text", "docs/empty": "", "dir/": ""}
	first := startJob(t, Config{Seq: 1})
	dist := first.uploadZip(name, files)
	second := startJob(t, Config{Seq: 2}, first).startNode()
	logs := second.uploadZip("logs", map[string]string{"log": "line"})
	for _, j := range []*job{first, second} {
		j.twirp(409, createArtifact, `{"name":"`+name+`"}`)
		if got := j.downloadZip(name); !maps.Equal(got, files) {
			t.Errorf("downloaded %q", got)
		}
	}
	for filter, want := range map[string]string{
		`{}`: name + "=" + dist + " logs=" + logs, `{"name_filter":"logs"}`: "logs=" + logs,
		`{"id_filter":"` + dist + `"}`: name + "=" + dist, `{"name_filter":"log"}`: "", `{"id_filter":"1"}`: "",
	} {
		if got := second.list(filter); got != want {
			t.Errorf("%s lists %q, want %q", filter, got, want)
		}
	}
	second.twirp(404, "ArtifactService/GetSignedArtifactURL", `{"name":"other"}`)
}

func TestOverwriteAndDelete(t *testing.T) {
	first := startJob(t, Config{})
	old := first.uploadZip("dist", map[string]string{"old": "1"})
	j := startJob(t, Config{}, first)
	j.uploadZip("own", map[string]string{"a": "1"})
	own := filepath.Join(j.node.Out, j.manifest().Uploaded[0].File())
	j.twirp(200, "ArtifactService/DeleteArtifact", `{"name":"own"}`)
	j.twirp(404, "ArtifactService/DeleteArtifact", `{"name":"own"}`)
	if got := j.twirp(200, "ArtifactService/DeleteArtifact", `{"name":"dist"}`).field("artifact_id"); got != old {
		t.Errorf("deleted %s, want %s", got, old)
	}
	id := j.uploadZip("dist", map[string]string{"new": "2"})
	if m := j.manifest(); j.list(`{}`) != "dist="+id || len(m.Uploaded) != 1 || fmt.Sprint(m.Deleted) != "["+old+"]" {
		t.Errorf("the manifest is %+v", m)
	}
	if _, err := os.Stat(own); err == nil {
		t.Error("the archive of a deleted artifact remains")
	}
}

func TestParallelUploadsWithOneNameAreReported(t *testing.T) {
	a, b := startJob(t, Config{Seq: 1}), startJob(t, Config{Seq: 2})
	a.uploadZip("dist", map[string]string{"a": "1"})
	last := b.uploadZip("dist", map[string]string{"b": "2"})
	if j := startJob(t, Config{}, a, b); j.list(`{}`) != "dist="+last || !j.warned("artifacts named dist") {
		t.Errorf("listed %s, with the warnings %q", j.list(`{}`), j.warnings)
	}
}

func TestVersion7(t *testing.T) {
	first, zipped := startJob(t, Config{}), zipOf(t, map[string]string{"a": "1"})
	expires := time.Now().Add(72 * time.Hour).Format(time.RFC3339Nano)
	first.upload(200, "dist", `,"version":7,"mime_type":"application/zip","expires_at":"`+expires+`"`, zipped)
	first.upload(200, "my page.html", `,"version":7,"mime_type":"text/html"`, "<p>")
	first.upload(200, "app.zip", `,"version":7,"mime_type":"application/zip"`, zipped)
	if m := first.manifest(); m.Uploaded[0].Retention != 72*time.Hour || m.Uploaded[0].MediaType != "" {
		t.Errorf("the manifest is %+v", m)
	}
	j := startJob(t, Config{}, first).startNode()
	page := j.download("my page.html")
	if page.body != "<p>" || page.header.Get("Content-Type") != "text/html" ||
		page.header.Get("Content-Disposition") != "attachment; filename*=UTF-8''my%20page.html" {
		t.Errorf("downloaded %+v", page)
	}
	if j.downloadZip("dist")["a"] != "1" || j.download("app.zip").body != zipped {
		t.Error("a zip file has changed")
	}

	// The client fails a download that differs from the listed digest.
	var list struct{ Artifacts []map[string]string }
	must(t, json.Unmarshal([]byte(j.twirp(200, "ArtifactService/ListArtifacts", `{}`).body), &list))
	for _, a := range list.Artifacts {
		want := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(j.download(a["name"]).body)))
		if a["digest"] != want && (a["name"] != "dist" || a["digest"] != "") {
			t.Errorf("%s has the digest %q, want %s", a["name"], a["digest"], want)
		}
	}
}

func TestDownloadWaitsForTheNode(t *testing.T) {
	first := startJob(t, Config{})
	first.uploadZip("dist", map[string]string{"a": "1"})
	j := startJob(t, Config{}, first)
	j.node.Patience = time.Millisecond
	go func() {
		if backoff.Sleep(t.Context(), 100*time.Millisecond) {
			j.startNode()
		}
	}()
	if got := j.downloadZip("dist"); got["a"] != "1" {
		t.Errorf("downloaded %q", got)
	}
}

func TestInvalidArtifactsAreRejected(t *testing.T) {
	j := startJob(t, Config{ArtifactsLimit: 1000})
	for _, name := range []string{"", "..", "~", "a/b", "a\nb", strings.Repeat("n", 256)} {
		j.twirp(400, createArtifact, fmt.Sprintf(`{"name":%q}`, name))
	}
	j.upload(400, "a", "", "not a zip file")
	j.upload(400, "a", "", zipOf(t, map[string]string{"../outside": "x"}))
	j.upload(413, "a", "", zipOf(t, map[string]string{"zeros": strings.Repeat("0", 16001)}))
	j.do(201, "PUT", j.twirp(200, createArtifact, `{"name":"a"}`).field("signed_upload_url"), zipOf(t, nil))
	j.twirp(400, "ArtifactService/FinalizeArtifact", `{"name":"a","size":"22","hash":"sha256:00"}`)
	half := zipOf(t, map[string]string{"zeros": strings.Repeat("0", 9000)})
	id := j.upload(200, "a", "", half)
	j.upload(413, "b", "", half)
	if got := j.list(`{}`); got != "a="+id {
		t.Errorf("listed %q", got)
	}
}

func TestArtifactCountIsLimited(t *testing.T) {
	j := startJob(t, Config{})
	for i := range channel.MaxArtifacts {
		j.uploadZip(strconv.Itoa(i), nil)
	}
	j.upload(400, "more", "", zipOf(t, nil))
}

const runArtifacts = "_apis/pipelines/workflows/7/artifacts?api-version=6.0-preview"

// uploadV3 sends each file with gzip, in two parts.
func (j *job) uploadV3(name string, files map[string]string) {
	j.t.Helper()
	created := j.do(201, "POST", runArtifacts, fmt.Sprintf(`{"Type":"actions_storage","Name":%q,"RetentionDays":2}`, name))
	container := strings.TrimPrefix(created.field("fileContainerResourceUrl"), j.url)
	for path, text := range files {
		item := container + "?itemPath=" + url.QueryEscape(name+"/"+path)
		if text == "" {
			j.do(201, "PUT", item, "", "Content-Range", "bytes 0--1/0")
			continue
		}
		var out bytes.Buffer
		z := gzip.NewWriter(&out)
		_, err := io.WriteString(z, text)
		must(j.t, err)
		must(j.t, z.Close())
		for _, r := range [][2]int{{0, 5}, {5, out.Len()}} {
			j.do(201, "PUT", item, out.String()[r[0]:r[1]], "Content-Encoding", "gzip", "x-tfs-filelength",
				strconv.Itoa(len(text)), "Content-Range", fmt.Sprintf("bytes %d-%d/%d", r[0], r[1]-1, out.Len()))
		}
	}
	j.do(200, "PATCH", runArtifacts+"&artifactName="+url.QueryEscape(name), `{"Size":1}`)
}

func TestArtifactsV3AreMerged(t *testing.T) {
	a, b := startJob(t, Config{Seq: 1}), startJob(t, Config{Seq: 2})
	a.uploadV3("my dist", map[string]string{"a": "first", "both": "from a", "again": "a longer text"})
	a.uploadV3("my dist", map[string]string{"again": "short", "dir/empty": ""})
	b.uploadV3("my dist", map[string]string{"both": "from b"})
	if m := a.manifest(); len(m.Uploaded) != 1 || m.Uploaded[0].Retention != 48*time.Hour {
		t.Errorf("the manifest is %+v", m)
	}
	j := startJob(t, Config{}, a, b).startNode()
	var containers listing[listedContainer]
	must(t, json.Unmarshal([]byte(j.do(200, "GET", runArtifacts, "").body), &containers))
	if containers.Count != 1 || containers.Value[0].Name != "my dist" {
		t.Fatalf("listed %+v", containers)
	}
	var items listing[listedItem]
	must(t, json.Unmarshal([]byte(j.do(200, "GET", strings.TrimPrefix(containers.Value[0].URL, j.url), "").body), &items))
	got := make(map[string]string)
	for _, item := range items.Value {
		got[item.Path] = j.do(200, "GET", item.Location, "").body
	}
	want := map[string]string{"my dist/a": "first", "my dist/both": "from b", "my dist/again": "short", "my dist/dir/empty": ""}
	if !maps.Equal(got, want) {
		t.Errorf("downloaded %q", got)
	}
}
