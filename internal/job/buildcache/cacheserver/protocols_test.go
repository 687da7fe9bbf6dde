package cacheserver

import (
	"encoding/xml"
	"net"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// properties are the parts of a response to PROPFIND that sccache reads.
type properties struct {
	Status     string    `xml:"response>propstat>status"`
	Modified   string    `xml:"response>propstat>prop>getlastmodified"`
	Length     string    `xml:"response>propstat>prop>getcontentlength"`
	Collection *struct{} `xml:"response>propstat>prop>resourcetype>collection"`
}

func (j *job) propfind(path string) (p properties) {
	j.t.Helper()
	const request = `<D:propfind xmlns:D="DAV:"><D:allprop/></D:propfind>`
	must(j.t, xml.Unmarshal([]byte(j.want(207, "PROPFIND", path, request, "Depth", "0").body), &p))
	if _, err := http.ParseTime(p.Modified); err != nil || p.Status != "HTTP/1.1 200 OK" {
		j.t.Errorf("%s has the properties %+v", path, p)
	}
	return p
}

func TestSccacheRequests(t *testing.T) {
	store := newStore()
	j := startJob(t, store, "sccache")
	const entry = "/sccache/a/b/c/abc"
	for _, check := range []string{"/sccache/.sccache_check", "/sccache/key-prefix/.sccache_check"} {
		j.want(404, "GET", check, "")
		j.want(404, "PROPFIND", check, "")
		j.want(200, "PUT", check, "Hello, World!")
	}
	for _, dir := range []string{"/sccache/", "/sccache/a/b/c/"} {
		j.want(201, "MKCOL", dir, "")
		if j.propfind(dir).Collection == nil {
			t.Errorf("%s is not a directory", dir)
		}
	}
	if store.count() != (counts{}) {
		t.Errorf("the start-up check reached the store: %+v", store.count())
	}

	j.want(404, "PROPFIND", entry, "")
	j.want(200, "PUT", entry, "object")
	if p := j.propfind(entry); p.Collection != nil || p.Length != "6" {
		t.Errorf("the entry has the properties %+v", p)
	}
	if got := j.want(200, "GET", entry, "", "Range", "bytes=0-5").body; got != "object" {
		t.Errorf("got %q", got)
	}
	if store.count() != (counts{1, 1, 1}) {
		t.Errorf("got %+v, want one of each", store.count())
	}
}

func TestJobsDoNotShareAnSccacheDaemon(t *testing.T) {
	for range 3 {
		j := startJob(t, newStore(), "sccache")
		port := lookup(j.Env(lookup(nil)))("SCCACHE_SERVER_PORT")
		if again := lookup(j.Env(lookup(nil)))("SCCACHE_SERVER_PORT"); port == "" || again != port {
			t.Fatalf("two steps have the ports %q and %q", port, again)
		}
		daemon, err := net.Listen("tcp", "127.0.0.1:"+port)
		must(t, err)
		t.Cleanup(func() { daemon.Close() })
	}
}

func TestTurboRequests(t *testing.T) {
	j := startJob(t, newStore(), "turbo")
	const api, tag = "/turbo/v8/artifacts", "c2ln+bmF0/dXJl=="
	if got := j.want(200, "GET", api+"/status?slug=narwhal", "").body; got != `{"status":"enabled"}`+"\n" {
		t.Errorf("the status is %q", got)
	}
	j.want(200, "POST", api+"/events", `[{"source":"REMOTE","event":"MISS","hash":"ab"}]`)
	j.want(200, "POST", api, `{"hashes":["ab"]}`)
	if got := j.want(200, "OPTIONS", api+"/ab", "").Header; got.Get("Access-Control-Allow-Headers") != "Authorization" {
		t.Errorf("the preflight response has the headers %v", got)
	}
	j.want(200, "PUT", api+"/ab?teamId=team_a", "tar\n", "x-artifact-tag", tag, "x-artifact-duration", "1200")
	got := j.want(200, "GET", api+"/ab?slug=narwhal", "")
	header := got.Header.Get
	if got.body != "tar\n" || header("x-artifact-tag") != tag || header("x-artifact-duration") != "1200" {
		t.Errorf("got %q with the headers %v", got.body, got.Header)
	}
	j.want(431, "PUT", api+"/ab", "tar", "x-artifact-tag", strings.Repeat("a", maxTurboHeaders))
}

func TestBazelBlobMustMatchItsDigest(t *testing.T) {
	j := startJob(t, newStore(), "bazel")
	path := "/bazel/cas/" + sum("right")
	j.want(400, "PUT", path, "wrong")
	j.want(404, "GET", path, "")
	j.want(200, "PUT", path, "right")
	j.want(400, "PUT", path, "")
	if got := j.want(200, "GET", path, "").body; got != "right" {
		t.Errorf("got %q", got)
	}
}

// nested encodes a field of a protocol buffer.
func nested(number protowire.Number, content ...string) string {
	tag := protowire.AppendTag(nil, number, protowire.BytesType)
	return string(protowire.AppendString(tag, strings.Join(content, "")))
}

func digestOf(blob string) string {
	size := protowire.AppendVarint(protowire.AppendTag(nil, 2, protowire.VarintType), uint64(len(blob)))
	return nested(1, sum(blob)) + string(size)
}

func TestBazelActionResultNeedsAllOutputs(t *testing.T) {
	file := func(content string) string { return nested(1, "name") + nested(2, digestOf(content)) }
	tree := nested(1, nested(1, file("in root"))) + nested(2, nested(1, file("in child")), nested(1, file("")))
	result := nested(2, file("first")) + nested(2, file("second")) + nested(2, file("")) +
		nested(3, nested(1, "dir"), nested(3, digestOf(tree))) +
		nested(6, digestOf("stdout")) + nested(8, digestOf("stderr"))
	blobs := []string{"first", "second", tree, "in root", "in child", "stdout", "stderr"}
	store, path := newStore(), "/bazel/ac/"+sum("action")
	j := startJob(t, store, "bazel")
	j.want(200, "PUT", path, result)
	for _, blob := range blobs {
		j.want(200, "PUT", "/bazel/cas/"+sum(blob), blob)
	}
	if j.want(200, "GET", path, "").body != result {
		t.Error("the action result has changed")
	}
	for _, blob := range blobs {
		startJob(t, store.with(faults{}, "bazel/cas/"+sum(blob)), "bazel").want(404, "GET", path, "")
	}
	wrongSize := nested(6, nested(1, sum("stdout")), "\x10\x01")
	wrongHash := nested(6, nested(1, "\n"), "\x10\x01")
	for _, invalid := range []string{result[:len(result)-1], "\xff", wrongSize, wrongHash} {
		j.want(200, "PUT", path, invalid)
		j.want(404, "GET", path, "")
	}
}
