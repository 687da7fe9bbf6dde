package cacheserver

import (
	"bufio"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
)

var allTools = slices.Sorted(maps.Keys(tools))

func sum(data string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(data))) }

// entryPaths returns a path at which each tool can store data.
func entryPaths(data string) []string {
	key := sum(data)
	return []string{
		"/go/" + key, "/ccache/" + key[:2] + "/" + key[2:], "/sccache/v1.2/a/b/c/" + key, "/gradle/" + key,
		"/bazel/cas/" + key, "/turbo/v8/artifacts/" + key + "?slug=narwhal",
	}
}

func closesConnections(path string) bool { return strings.HasPrefix(path, "/ccache/") }

func TestUploadAndDownload(t *testing.T) {
	for _, data := range []string{"", "object\n", strings.Repeat("large\n", readAhead/4)} {
		store := newStore()
		j := startJob(t, store, allTools...)
		for _, path := range entryPaths(data) {
			j.want(404, "GET", path, "")
			j.want(404, "HEAD", path, "")
			j.want(200, "PUT", path, data)
			j.want(200, "HEAD", path, "")
			got := j.want(200, "GET", path, "")
			if got.body != data || got.ContentLength != int64(len(data)) || got.Close != closesConnections(path) {
				t.Errorf("%s: got %d bytes with %v, want %d bytes", path, len(got.body), got.Header, len(data))
			}
		}
		if n := len(tools); store.count() != (counts{n, n, n}) {
			t.Errorf("got %+v, want one of each for each tool", store.count())
		}
	}
}

func TestEveryRequestNeedsTheToken(t *testing.T) {
	store := newStore()
	j := startJob(t, store, allTools...)
	basic := func(password string) string { return base64.StdEncoding.EncodeToString([]byte("narwhal:" + password)) }
	wrong := []string{"", "Bearer", "Bearer wrong", "Basic " + basic(""), "Basic " + basic("wrong")}
	for _, path := range entryPaths("a") {
		j.want(200, "PUT", path, "a", "Authorization", "Basic "+basic(j.token))
		for _, method := range []string{"GET", "HEAD", "PUT", "PROPFIND", "OPTIONS"} {
			for _, header := range wrong {
				status := 401
				if header == "" && strings.HasPrefix(path, "/sccache/") {
					status = 404
				}
				j.want(status, method, path, "a", "Authorization", header)
			}
		}
	}
	if store.count() != (counts{puts: len(tools)}) {
		t.Errorf("rejected requests reached the store: %+v", store.count())
	}
	if !slices.Equal(j.masked, []string{j.token, basic(j.token)}) {
		t.Errorf("masked %q", j.masked)
	}
}

func TestOnlyListedToolsAreServed(t *testing.T) {
	j := startJob(t, newStore(), "go", "go")
	j.want(200, "PUT", "/go/ab", "a")
	j.want(404, "PUT", "/gradle/ab", "a")
	if env := j.Env(lookup(nil)); len(env) != 2 {
		t.Errorf("got the variables %q", env)
	}
	for _, cfg := range []Config{{Tools: []string{"make"}}, {Tools: []string{"bazel"}, Dir: t.TempDir() + "/missing"}} {
		cfg.Mask = func(...string) {}
		if _, err := Start(t.Context(), cfg); err == nil {
			t.Errorf("started with the tools %v and the directory %q", cfg.Tools, cfg.Dir)
		}
	}
}

func TestInvalidKeysAreRejected(t *testing.T) {
	j := startJob(t, newStore(), "go")
	for _, key := range []string{"", "a%20b", "a%00", "a%2f..%2f..%2fb", strings.Repeat("a", 300)} {
		j.want(404, "PUT", "/go/"+key, "a")
	}
}

func TestFullStoreAcceptsUploads(t *testing.T) {
	j := startJob(t, newStore().with(faults{full: true}, ""), allTools...)
	data := strings.Repeat("x", 1<<20) // more than net/http discards by itself
	for _, path := range entryPaths(data) {
		if j.want(200, "PUT", path, data).Close && !closesConnections(path) {
			t.Errorf("%s: the server closed the connection", path)
		}
		j.want(404, "GET", path, "")
	}
}

func TestTruncatedUploadIsNotStored(t *testing.T) {
	store := newStore()
	j := startJob(t, store, allTools...)
	for _, path := range entryPaths("half") {
		conn, err := net.Dial("tcp", strings.TrimPrefix(j.http.URL(), "http://"))
		must(t, err)
		fmt.Fprintf(conn, "PUT %s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %s\r\nContent-Length: 8\r\n\r\nhalf",
			path, j.token)
		must(t, conn.(*net.TCPConn).CloseWrite())
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		must(t, err)
		conn.Close()
		if resp.StatusCode != 400 || store.count().puts != 0 {
			t.Errorf("%s: status %d, %+v", path, resp.StatusCode, store.count())
		}
	}
}

func TestUnreadableEntryIsNeverComplete(t *testing.T) {
	data, store := strings.Repeat("x", 2*readAhead), newStore()
	j := startJob(t, store, allTools...)
	for _, path := range entryPaths(data) {
		j.want(200, "PUT", path, data)
	}
	early := startJob(t, store.with(faults{failAt: 100}, ""), allTools...)
	late := startJob(t, store.with(faults{failAt: len(data) - 100}, ""), allTools...)
	for _, path := range entryPaths(data) {
		early.want(404, "GET", path, "")
		if got := late.do("GET", path, ""); got.StatusCode != 404 && got.err == nil {
			t.Errorf("%s: status %d with %d bytes and no error", path, got.StatusCode, len(got.body))
		}
	}
}

func TestEnv(t *testing.T) {
	j := startJob(t, newStore(), allTools...)
	defaults := lookup(j.Env(lookup(nil)))
	rc := defaults("NARWHAL_BAZELRC")
	expand := strings.NewReplacer("<url>", j.http.URL(), "<token>", j.token, "<rc>", rc,
		"<login>", strings.Replace(j.http.URL(), "//", "//narwhal:"+j.token+"@", 1)).Replace
	for _, c := range []struct{ own, want string }{
		{"", "NARWHAL_BUILD_CACHE_URL=<url> NARWHAL_BUILD_CACHE_TOKEN=<token> NO_PROXY= BAZELRC=<rc>"},
		{"", "CCACHE_REMOTE_STORAGE=<login>/ccache CCACHE_SECONDARY_STORAGE=<login>/ccache"},
		{"", "SCCACHE_WEBDAV_ENDPOINT=<url>/sccache SCCACHE_WEBDAV_TOKEN=<token>"},
		{"", "TURBO_API=<url>/turbo TURBO_TOKEN=<token> TURBO_TEAM=narwhal"},
		{"http_proxy=http://proxy", "NO_PROXY=127.0.0.1 no_proxy=127.0.0.1"},
		{"CCACHE_SECONDARY_STORAGE=file:/c", "CCACHE_REMOTE_STORAGE= CCACHE_SECONDARY_STORAGE= TURBO_TOKEN=<token>"},
		{"CCACHE_REMOTE_STORAGE=file:/c", "CCACHE_REMOTE_STORAGE= CCACHE_SECONDARY_STORAGE="},
		{"SCCACHE_BUCKET=b", "SCCACHE_WEBDAV_ENDPOINT= SCCACHE_WEBDAV_TOKEN= SCCACHE_SERVER_PORT="},
		{"SCCACHE_GHA_ENABLED=On", "SCCACHE_WEBDAV_ENDPOINT="},
		{"SCCACHE_GHA_ENABLED=false", "SCCACHE_WEBDAV_ENDPOINT=<url>/sccache"},
		{"SCCACHE_SERVER_PORT=1", "SCCACHE_WEBDAV_ENDPOINT=<url>/sccache SCCACHE_SERVER_PORT="},
		{"TURBO_TOKEN=t", "TURBO_API= TURBO_TOKEN= TURBO_TEAM="},
		{"TURBO_API=https://cache", "TURBO_API= TURBO_TOKEN="},
		{"TURBO_TOKEN= TURBO_TEAM=acme", "TURBO_TOKEN=<token> TURBO_TEAM="},
		{"BAZELRC=/a,/b", "BAZELRC=<rc>,/a,/b NARWHAL_BAZELRC=<rc>"},
		{"BAZELRC=/a,<rc>", "BAZELRC=/a,<rc>"},
	} {
		got := lookup(j.Env(lookup(strings.Fields(expand(c.own)))))
		for entry := range strings.FieldsSeq(expand(c.want)) {
			if name, want, _ := strings.Cut(entry, "="); got(name) != want {
				t.Errorf("with %q: %s is %q, want %q", c.own, name, got(name), want)
			}
		}
	}
	for _, path := range []string{rc, defaults("NARWHAL_GRADLE_INIT")} {
		info, err := os.Stat(path)
		must(t, err)
		if info.Mode().Perm() != 0o644 {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
	}
}
