package checkout

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

var commandPattern = regexp.MustCompile(`command=([a-z-]+)`)

// directCommand returns the command of a direct fetch's request, or "" for a request from git.
func directCommand(r *http.Request) string {
	if !strings.Contains(r.UserAgent(), "narwhal") {
		return ""
	}
	if r.Method == http.MethodGet {
		return "discover"
	}
	body, _ := io.ReadAll(r.Body) // a truncated request fails in the backend
	r.Body = io.NopCloser(bytes.NewReader(body))
	return string(commandPattern.FindSubmatch(body)[1])
}

type httpFilter func(http.ResponseWriter, *http.Request, http.Handler)

// clonedOrigin is an origin with two commits on main, an HTTP server, and mirrors that have cloned it.
type clonedOrigin struct {
	*origin
	url, first, second string
	mirrors            *Mirrors
	filter             atomic.Pointer[httpFilter]
	build              fsm.BuildID

	mu       sync.Mutex
	requests []string // the commands of direct fetches, and "git" for each run of git
}

func newClonedOrigin(t *testing.T, hash string, change ...func(*Config)) *clonedOrigin {
	root := t.TempDir()
	o := &clonedOrigin{origin: originAt(t, root, "api.git", hash), mirrors: open(t, change...)}
	o.url = serve(t, root, o.record).URL + "/api.git"
	o.first = o.commit("refs/heads/main", files{"a": "1"})
	o.second = o.commit("refs/heads/main", files{"a": "2"}, o.first)
	o.expect(t.Context(), "clone", o.second, "git")
	return o
}

func (o *clonedOrigin) record(w http.ResponseWriter, r *http.Request, next http.Handler) {
	o.mu.Lock()
	if command := directCommand(r); command != "" {
		o.requests = append(o.requests, command)
	} else if strings.HasSuffix(r.URL.Path, "/info/refs") {
		o.requests = append(o.requests, "git")
	}
	o.mu.Unlock()
	if filter := o.filter.Load(); filter != nil {
		(*filter)(w, r, next)
		return
	}
	next.ServeHTTP(w, r)
}

func (o *clonedOrigin) setFilter(f httpFilter) { o.filter.Store(&f) }

func (o *clonedOrigin) at(sha string) fsm.Commit {
	c := o.commitAt(sha, "refs/heads/main")
	c.CloneURL = o.url
	return c
}

// expect fetches for a new build. It checks the requests, and that the mirror is complete and has the origin's refs.
func (o *clonedOrigin) expect(ctx context.Context, event, sha string, requests ...string) {
	o.t.Helper()
	o.build++
	c := o.at(sha)
	if err := errors.Join(o.mirrors.EnsureFor(ctx, c, o.build), o.mirrors.Refresh(ctx, c, o.build)); err != nil {
		o.t.Fatalf("%s: %v", event, err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Equal(o.requests, requests) {
		o.t.Errorf("%s: the requests are %q, want %q", event, o.requests, requests)
	}
	o.requests = nil
	dir := mirrorOf(o.t, o.mirrors, c).dir
	list := []string{"for-each-ref", "refs/heads", "refs/tags"}
	if got, want := gitIn(o.t, dir, nil, list...), o.git(list...); got != want {
		o.t.Errorf("%s: the mirror has the refs\n%s\nwant\n%s", event, got, want)
	}
	gitIn(o.t, dir, nil, "fsck", "--no-dangling")
}

func TestDirectFetch(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	for _, hash := range []string{"sha1", "sha256"} {
		o, ctx := newClonedOrigin(t, hash), t.Context()
		o.expect(ctx, "no change", o.second, "discover", "ls-refs")
		third := o.commit("refs/heads/main", files{"a": "3"}, o.second)
		o.expect(ctx, "push", third, "discover", "ls-refs", "fetch")
		o.git("tag", "--annotate", "--message=m", "v1", o.first)
		o.expect(ctx, "tag of an old commit", third, "discover", "ls-refs", "fetch")
		topic := o.commit("refs/heads/topic", files{"b": "1"}, o.first)
		o.expect(ctx, "branch from an old commit", topic, "discover", "ls-refs", "fetch")
		o.git("update-ref", "-d", "refs/heads/topic")
		o.git("update-ref", "refs/heads/topic/sub", topic)
		o.git("tag", "--delete", "v1")
		o.expect(ctx, "renamed branch and deleted tag", topic, "discover", "ls-refs")
		o.expect(ctx, "unrelated history", o.commit("refs/heads/main", files{"c": "1"}), "discover", "ls-refs", "fetch", "fetch")
		rewritten := o.commit("refs/heads/main", files{"c": "2"})
		o.git("prune", "--expire=now")
		o.expect(ctx, "pruned tip", rewritten, "discover", "ls-refs", "fetch", "git")
		o.expect(ctx, "push after that", o.commit("refs/heads/main", files{"c": "3"}, rewritten), "discover", "ls-refs", "fetch")
	}
}

func TestDirectFetchFallsBackToGit(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	// damage changes the response to a direct fetch command.
	damage := func(command string, change func([]byte) []byte) httpFilter {
		return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if directCommand(r) != command {
				next.ServeHTTP(w, r)
				return
			}
			response := httptest.NewRecorder()
			next.ServeHTTP(response, r)
			maps.Copy(w.Header(), response.Header())
			_, _ = w.Write(change(response.Body.Bytes()))
		}
	}
	for name, test := range map[string]struct {
		filter httpFilter
		want   []string
	}{
		"version 0": {forceProtocolV0, []string{"discover", "git"}},
		"redirect": {func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if directCommand(r) != "" {
				http.Redirect(w, r, r.URL.String(), http.StatusTemporaryRedirect)
				return
			}
			next.ServeHTTP(w, r)
		}, []string{"discover", "git"}},
		"empty listing": {damage("ls-refs", func([]byte) []byte { return []byte("0000") }), []string{"discover", "ls-refs", "git"}},
		"invalid listing": {
			damage("ls-refs", func(b []byte) []byte { return append([]byte("0013x refs/heads/a\n"), b...) }),
			[]string{"discover", "ls-refs", "git"},
		},
		"truncated pack": {damage("fetch", func(b []byte) []byte { return b[:len(b)-40] }), []string{"discover", "ls-refs", "fetch", "git"}},
		"corrupt pack":   {damage("fetch", func(b []byte) []byte { b[len(b)-40]++; return b }), []string{"discover", "ls-refs", "fetch", "git"}},
	} {
		o := newClonedOrigin(t, "sha1")
		o.setFilter(test.filter)
		third := o.commit("refs/heads/main", files{"a": "3"}, o.second)
		o.expect(t.Context(), name, third, test.want...)
		o.expect(t.Context(), name+", paused", third, "git")
		o.filter.Store(nil)
		m := mirrorOf(t, o.mirrors, o.at(third))
		m.directFetchFailed = m.directFetchFailed.Add(-directFetchPause)
		o.expect(t.Context(), name+", resumed", third, "discover", "ls-refs")
		if left, _ := filepath.Glob(filepath.Join(m.objects(), "pack", "tmp_*")); len(left) > 0 {
			t.Errorf("%s: left %q", name, left)
		}
	}
}

func TestDirectFetchChecksObjects(t *testing.T) {
	t.Parallel()
	o := newClonedOrigin(t, "sha1")
	unsafe := writeRawCommit(t, o.dir, treeEntry("100644", ".git", writeRawObject(t, o.dir, "blob", "x")))
	o.git("update-ref", "refs/heads/unsafe", unsafe)
	if err := o.mirrors.Ensure(t.Context(), o.at(unsafe)); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
	if !slices.Contains(o.requests, "fetch") {
		t.Errorf("the requests %q have no direct fetch", o.requests)
	}
}

func TestDirectFetchLeadsToRepair(t *testing.T) {
	t.Parallel()
	o := newClonedOrigin(t, "sha1")
	corruptPacks(t, mirrorOf(t, o.mirrors, o.at(o.second)), o.second)
	third := o.commit("refs/heads/main", files{"a": "3"}, o.second)
	wantGit(t, newWorkspace(t, o.mirrors, o.at(third), defaultClone), "3", "rev-list", "--count", "HEAD")
}

func TestDirectFetchSendsCredentials(t *testing.T) {
	t.Parallel()
	o := newClonedOrigin(t, "sha1")
	o.setFilter(new(authFilter).filter)
	third := o.commit("refs/heads/main", files{"a": "3"}, o.second)
	o.expect(WithAccess(t.Context(), Access{URL: o.url, Credentials: user + ":" + secret}), "push", third, "discover", "ls-refs", "fetch")
	// The open connection gives no access to a job without credentials.
	if err := o.mirrors.Refresh(t.Context(), o.at(third), o.build+1); !errors.Is(err, ErrAuth) {
		t.Errorf("got %v, want ErrAuth", err)
	}
}

func TestNoDirectFetchWithAProxy(t *testing.T) {
	t.Parallel()
	o := newClonedOrigin(t, "sha1", func(c *Config) { c.Env = []string{"all_proxy=127.0.0.1:1", "no_proxy=127.0.0.1"} })
	o.expect(t.Context(), "no change", o.second, "git")
}

func TestDirectFetchUsesTheCABundle(t *testing.T) {
	t.Parallel()
	o := newClonedOrigin(t, "sha1", func(c *Config) { c.Protocols = []string{"http", "https"} })
	server := httptest.NewUnstartedServer(serve(t, filepath.Dir(o.dir), o.record).Config.Handler)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	o.url = server.URL + "/api.git"
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	trusting := WithPolicy(t.Context(), Policy{CABundle: string(ca)})
	o.expect(trusting, "clone", o.second, "git")
	o.expect(trusting, "no change", o.second, "discover", "ls-refs")
	if err := o.mirrors.Refresh(t.Context(), o.at(o.second), o.build+1); err == nil {
		t.Error("the server is still trusted after its CA was removed")
	}
}
