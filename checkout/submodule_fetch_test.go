package checkout

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestSubmoduleUsesOnlyTheRepositorysCredentials(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	server := serve(t, root, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		owner := strings.Split(r.URL.Path, "/")[1]
		switch _, token, _ := r.BasicAuth(); {
		case r.URL.Path == "/acme/moved.git/info/refs":
			http.Redirect(w, r, "/other/secret.git/info/refs", http.StatusMovedPermanently)
		case token != owner:
			w.Header().Set("WWW-Authenticate", `Basic realm="x"`)
			w.WriteHeader(http.StatusUnauthorized)
		default:
			next.ServeHTTP(w, r)
		}
	})
	s := open(t, func(cfg *Config) { // one token for each owner
		cfg.Credentials = func(url string) (string, string, bool) { return "bot", strings.Split(url, "/")[3], true }
	})
	other := originAt(t, root, "other/secret.git", "sha1")
	direct := other.commitAt(other.commit("refs/heads/main", files{"s": "secret"}), "refs/heads/main")
	direct.CloneURL = server.URL + "/other/secret.git"
	ensure(t, s, direct) // its mirror must not serve the submodule
	o := originAt(t, root, "acme/api.git", "sha1")
	for _, url := range []string{"../../other/secret.git", "../moved.git"} {
		sha := o.commit("refs/heads/main", files{".gitmodules": gitmodules("lib", url), "lib": "=> " + direct.SHA})
		c := o.commitAt(sha, "refs/heads/main")
		c.CloneURL = server.URL + "/acme/api.git"
		ensure(t, s, c)
		dir := t.TempDir()
		if err := s.Checkout(t.Context(), c, withSubmodules, dir); !errors.Is(err, ErrAuth) || exists(dir+"/lib/s") {
			t.Errorf("%s: want ErrAuth, got %v", url, err)
		}
	}
}

func TestSubmoduleHasOnlyThePinnedHistory(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	lib := originAt(t, root, "lib.git", "sha1")
	pinned := lib.git("rev-parse", lib.chain("refs/heads/main", 4)+"~1")
	lib.git("tag", "-a", "-m", "release", "v1", pinned+"~2")
	lib.git("tag", "v2", pinned+"~1")
	lib.git("tag", "-a", "-m", "release", "v3", pinned)
	lib.git("tag", "-a", "-m", "release", "v4", "main")
	lib.git("tag", "unrelated", lib.commit("refs/heads/private", files{"p": "private"}))
	o := originAt(t, root, "api.git", "sha1")
	sha := o.commit("refs/heads/main", files{".gitmodules": gitmodules("lib", "../lib.git"), "lib": "=> " + pinned})
	s := open(t)
	for depth, want := range map[int]string{0: "v1 v2 v3", 2: "v2 v3", 1: "v3"} {
		dir := newWorkspace(t, s, o.commitAt(sha, "refs/heads/main"), pipeline.Clone{Submodules: true, Depth: depth}) + "/lib"
		refs := strings.Fields(stepGit(t, dir, "for-each-ref", "--format=%(refname:short)"))
		if got := strings.Join(refs, " "); got != want {
			t.Errorf("depth %d: the refs are %q, want %q", depth, got, want)
		}
		objects := stepGit(t, dir, "cat-file", "--batch-all-objects", "--batch-check")
		if got := strings.Count(objects, " commit "); got != len(strings.Fields(want)) {
			t.Errorf("depth %d: %d commits, want only those of %s", depth, got, want)
		}
	}
}

type countingWriter struct {
	http.ResponseWriter
	sent *atomic.Int64
}

func (w countingWriter) Write(p []byte) (int, error) {
	w.sent.Add(int64(len(p)))
	return w.ResponseWriter.Write(p)
}

func TestSubmoduleDepthLimitsTheTransfer(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	var sent atomic.Int64
	server := serve(t, root, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		next.ServeHTTP(countingWriter{w, &sent}, r)
	})
	pinned := originAt(t, root, "lib.git", "sha1").chain("refs/heads/main", 300)
	o := originAt(t, root, "api.git", "sha1")
	sha := o.commit("refs/heads/main", files{".gitmodules": gitmodules("lib", "../lib.git"), "lib": "=> " + pinned})
	c := o.commitAt(sha, "refs/heads/main")
	c.CloneURL = server.URL + "/api.git"
	newWorkspace(t, open(t), c, pipeline.Clone{Submodules: true, Depth: 1})
	if got := sent.Load(); got > 10_000 {
		t.Errorf("the server sent %d bytes for two commits", got)
	}
}

// With version 0 of the protocol, a server sends only the tips of its refs. A server of static files has no depths.
func TestSubmoduleOnALimitedServer(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	lib := originAt(t, root, "lib.git", "sha1")
	pinned := lib.git("rev-parse", lib.chain("refs/heads/main", 3)+"~1")
	lib.git("update-server-info")

	o := originAt(t, root, "api.git", "sha1")
	sha := o.commit("refs/heads/main", files{".gitmodules": gitmodules("lib", "../lib.git"), "lib": "=> " + pinned})

	for _, static := range []bool{false, true} {
		server := serve(t, root, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			r.Header.Del("Git-Protocol")
			if static && strings.HasPrefix(r.URL.Path, "/lib.git/") {
				next = http.FileServer(http.Dir(root))
			}
			next.ServeHTTP(w, r)
		})
		c := o.commitAt(sha, "refs/heads/main")
		c.CloneURL = server.URL + "/api.git"

		dir := newWorkspace(t, open(t), c, pipeline.Clone{Submodules: true, Depth: 1}) + "/lib"
		if got := strings.TrimSpace(stepGit(t, dir, "show-ref", "--head")); got != pinned+" HEAD" {
			t.Errorf("static: %t: the refs are %q", static, got)
		}
	}
}
