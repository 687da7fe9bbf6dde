package actions

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// world is a git server, which is the mirror of all hosts, and a cluster's index and blobs. The repositories of the owner
// "private" need a password.
type world struct {
	*testing.T
	root, url string
	down      atomic.Bool
	requests  atomic.Int64
	blobs     *blob.Store
	blobsLost atomic.Bool // until the next Put

	mu    sync.Mutex
	state *fsm.State
}

func newWorld(t *testing.T) *world {
	w := &world{T: t, root: t.TempDir(), state: fsm.New()}
	must(t, w.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}))
	program, err := exec.LookPath("git")
	must(t, err)
	backend := &cgi.Handler{Path: program, Args: []string{"http-backend"}, Stderr: io.Discard,
		Env: []string{"GIT_PROJECT_ROOT=" + w.root, "GIT_HTTP_EXPORT_ALL=1"}}
	server := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		w.requests.Add(1)
		switch _, password, _ := r.BasicAuth(); {
		case w.down.Load():
			out.WriteHeader(http.StatusBadGateway)
		case strings.HasPrefix(r.URL.Path, "/private/") && password != "secret":
			out.WriteHeader(http.StatusUnauthorized)
		default:
			backend.ServeHTTP(out, r)
		}
	}))
	t.Cleanup(server.Close)
	w.url = server.URL
	w.blobs, err = blob.Open(blob.Config{Dir: t.TempDir()}, slog.New(slog.DiscardHandler))
	must(t, err)
	return w
}

func (w *world) git(repo string, args ...string) string {
	w.Helper()
	cmd := exec.CommandContext(w.Context(), "git", append([]string{"-c", "user.name=t", "-c", "user.email=t@example.com"}, args...)...)
	cmd.Dir = filepath.Join(w.root, repo)
	out, err := cmd.CombinedOutput()
	if err != nil {
		w.Fatalf("git %v: %v: %s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// composite returns a composite action whose steps have the given "uses".
func composite(uses ...string) string {
	text := "name: a\ndescription: a\ninputs: {depth: {default: '3'}}\nruns:\n  using: composite\n  steps:\n  - {run: 'true', shell: sh}\n"
	for _, u := range uses {
		text += "  - uses: " + strings.ReplaceAll(u, "\n", "\n    ") + "\n"
	}
	return text
}

// commit commits an action and further pairs of a path and a text to main, moves the tag v1 there, and returns the SHA.
func (w *world) commit(repo, version string, files ...string) string {
	files = append([]string{"action.yml", composite(), "version", version}, files...)
	for i := 0; i < len(files); i += 2 {
		path := filepath.Join(w.root, repo, files[i])
		must(w.T, os.MkdirAll(filepath.Dir(path), 0o755))
		must(w.T, os.WriteFile(path, []byte(files[i+1]), 0o755))
	}
	w.git(repo, "init", "-q", "-b", "main")
	w.git(repo, "add", ".")
	w.git(repo, "commit", "-qm", version)
	w.git(repo, "tag", "-fam", version, "v1")
	return w.git(repo, "rev-parse", "HEAD")
}

func (w *world) apply(c fsm.Command) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var results []fsm.Result
	w.state, results = fsm.Apply(w.state, w.state.Index()+1, 1, []fsm.Command{c})
	return results[0].Err
}

func (w *world) Find(_ context.Context, repo string, scopes []string, key string, restore []string) (fsm.CacheEntry, bool, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e, ok := w.state.Cache(repo, scopes, key, restore)
	return e, ok, nil
}

func (w *world) Save(_ context.Context, e fsm.CacheEntry) error {
	return w.apply(fsm.Command{SaveCache: &fsm.SaveCache{Entry: e}})
}

func (w *world) Used(context.Context, fsm.CacheEntry) error { return nil }

func (w *world) Drop(_ context.Context, e fsm.CacheEntry) error {
	return w.apply(fsm.Command{DropCache: &fsm.DropCache{Repo: e.Repo, Scope: e.Scope, Key: e.Key, Digest: e.Blob.Digest}})
}

func (w *world) Put(ctx context.Context, r io.Reader, limit int64) (string, int64, error) {
	w.blobsLost.Store(false)
	return w.blobs.Put(ctx, r, limit)
}

func (w *world) Path(ctx context.Context, b fsm.Blob) (string, error) {
	if w.blobsLost.Load() {
		return "", errors.New("no node has a copy")
	}
	return w.blobs.Path(ctx, b)
}

func (w *world) Copy(context.Context, fsm.Blob) (fsm.NodeID, error) { return "second", nil }

// node is a node with an empty disk. It has the password in its own credentials.
type node struct {
	*world
	mirrors *checkout.Mirrors
	store   *Store
	work    link.Work
	own     files
	last    bool // the plan job is at its last attempt
}

func (w *world) node() *node {
	mirrors, err := checkout.Open(checkout.Config{
		Dir: w.TempDir(), Protocols: []string{"http"}, // so a URL without a mirror is rejected
		Credentials: func(string) (string, string, bool) { return "node", "secret", true },
	}, slog.New(slog.DiscardHandler))
	must(w.T, err)
	w.Cleanup(func() { must(w.T, mirrors.Close()) })
	return &node{world: w, mirrors: mirrors, store: NewStore(w.TempDir()), work: link.Work{
		Commit:   fsm.Commit{Repo: "acme/api"},
		Workflow: &jobspec.Assignment{Actions: jobspec.ActionSettings{Mirrors: []string{"github.com=" + w.url}}},
	}}
}

func (n *node) resolver() *Resolver {
	return &Resolver{
		Client: Client{
			Node: "first", Store: n.store, Git: n.mirrors, Blobs: n.world, Index: n.world, Work: &n.work,
			Logf: n.Logf,
			WithAccess: func(ctx context.Context, c fsm.Commit, access *fsm.CloneAccess) context.Context {
				return checkout.WithAccess(ctx, checkout.Access{URL: c.CloneURL, Credentials: string(access.Credentials)})
			},
		},
		CheckIdentity: func(context.Context, string, string, string) error { return nil }, LastAttempt: n.last,
	}
}

// files is a pipeline.Tree without directories.
type files map[string]string

func (f files) ReadFile(path string) ([]byte, error) {
	if text, ok := f[path]; ok {
		return []byte(text), nil
	}
	return nil, os.ErrNotExist
}

func (files) ReadDir(string) (map[string]os.FileMode, error) { return nil, os.ErrNotExist }

const workflowFile = ".github/workflows/ci.yml"

// pinWith plans a job whose steps have the given "uses". The first is on line 6.
func (n *node) pinWith(r *Resolver, job *pipeline.Job, uses ...string) error {
	n.Helper()
	text := "on: push\njobs:\n  a:\n    runs-on: x\n    steps:\n"
	for _, u := range uses {
		text += "    - uses: " + strings.ReplaceAll(u, "\n", "\n      ") + "\n"
	}
	file, errs := workflow.Read(workflowFile, []byte(text))
	if len(errs) > 0 {
		n.Fatal(errs)
	}
	contexts, err := expr.ParseJSON(fmt.Appendf(nil,
		`{"github": {"repository": "acme/api", "ref": "refs/heads/main", "sha": "%040d"}, "matrix": {"depth": 2}}`, 1))
	must(n.T, err)
	job.Workflow = &jobspec.Spec{File: workflowFile}
	return r.Pin(n.Context(), job, Steps{File: workflowFile, List: file.Jobs[0].Steps, Tree: n.own, Contexts: contexts})
}

func (n *node) pin(uses ...string) *jobspec.Spec {
	n.Helper()
	var job pipeline.Job
	must(n.T, n.pinWith(n.resolver(), &job, uses...))
	return job.Workflow
}

// wantVersion stages a job, checks the version of its first action, and returns that action's directory.
func (n *node) wantVersion(spec *jobspec.Spec, want string) string {
	n.Helper()
	if spec.Failure != "" {
		n.Fatal(spec.Failure)
	}
	dir := n.TempDir()
	must(n.T, n.resolver().Stage(n.Context(), spec, dir))
	dir = filepath.Join(dir, spec.Actions[0].Dir())
	if got, err := os.ReadFile(filepath.Join(dir, "version")); string(got) != want {
		n.Errorf("%s has the version %q (%v), want %q", spec.Actions[0].Uses, got, err, want)
	}
	return dir
}

func (n *node) wantFailure(uses string, parts ...string) {
	n.Helper()
	spec := n.pin(uses)
	for _, part := range parts {
		if !strings.Contains(spec.Failure, part) || len(spec.Actions) > 0 {
			n.Errorf("%s: got the failure %q and %d actions, want %q", uses, spec.Failure, len(spec.Actions), part)
		}
	}
}

func (n *node) wantDenied(spec *jobspec.Spec) {
	n.Helper()
	if err := n.resolver().Stage(n.Context(), spec, n.TempDir()); !errors.As(err, new(rejectedError)) {
		n.Errorf("staging %s: got %v, want a rejection", spec.Actions[0].Uses, err)
	}
}
