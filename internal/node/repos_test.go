package node_test

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

const (
	cloneToken    = "clone-token-value"
	clusterSecret = "cluster-webhook-secret"
	// needsSecret is a pipeline file that passes only with the secret of the first repository.
	needsSecret = smallJobs + "secrets: [KEY]\nsteps: [{command: 'test \"$KEY\" = the-first-secret'}]\n"
)

// privateServer serves git repositories over HTTP. Those below acme/ require cloneToken.
type privateServer struct {
	root, url string
	renamed   *atomic.Pointer[string] // if set, acme/api redirects to this name
}

func newPrivateServer(t *testing.T) privateServer {
	git, err := exec.LookPath("git")
	must(t, err)
	root, renamed := t.TempDir(), new(atomic.Pointer[string])
	backend := &cgi.Handler{
		Path: git, Args: []string{"http-backend"}, Stderr: io.Discard,
		Env: []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1"},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, token, _ := r.BasicAuth(); token != cloneToken && strings.HasPrefix(r.URL.Path, "/acme/") {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if to := renamed.Load(); to != nil && strings.HasPrefix(r.URL.Path, "/acme/api") {
			http.Redirect(w, r, "/"+*to+"/info/refs?"+r.URL.RawQuery, http.StatusMovedPermanently)
			return
		}
		backend.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return privateServer{root, server.URL, renamed}
}

func (s privateServer) create(t *testing.T, name string) *localcluster.Repository {
	repo, err := localcluster.NewRepository(filepath.Join(s.root, name), name)
	must(t, err)
	_, err = repo.Git("symbolic-ref", "HEAD", "refs/heads/trunk")
	must(t, err)
	return repo
}

// webhook sends a GitHub push, and returns the response's status and build.
func (s privateServer) webhook(t *testing.T, to *testnode.Node, secret, name string, id int, sha string) (int, fsm.BuildID) {
	t.Helper()
	body := fmt.Appendf(nil, `{"ref":"refs/heads/trunk","after":%q,"repository":`+
		`{"id":%d,"full_name":%q,"default_branch":"trunk","clone_url":%q}}`, sha, id, name, s.url+"/"+name)
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(body)
	req, err := http.NewRequestWithContext(testnode.Context(t), http.MethodPost, to.API+"/hooks/github", bytes.NewReader(body))
	must(t, err)
	req.Header = http.Header{
		"Content-Type": {"application/json"}, "X-Github-Event": {"push"},
		"X-Hub-Signature-256": {fmt.Sprintf("sha256=%x", mac.Sum(nil))},
	}
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer func() { _ = resp.Body.Close() }()
	var accepted struct {
		Build  fsm.BuildID
		Detail string
	}
	must(t, json.NewDecoder(resp.Body).Decode(&accepted))
	t.Logf("webhook for %s: %d %+v", name, resp.StatusCode, accepted)
	return resp.StatusCode, accepted.Build
}

func awaitRepo(t *testing.T, c *client.Client, name, condition string, done func(api.Repo) bool) (repo api.Repo) {
	t.Helper()
	testnode.Await(t, condition, func(ctx context.Context) (_ bool, err error) {
		repo, err = c.Repo(ctx, name)
		return err == nil && done(repo), err
	})
	return repo
}

func TestPollPrivateRepository(t *testing.T) {
	needs.Time(t)
	server, cluster := newPrivateServer(t), testnode.Start(t, 1, nil)
	c, ctx, repo := cluster.Client(t), testnode.Context(t), server.create(t, "acme/api")
	_, err := repo.Commit("first", map[string]string{"ci/build.yml": smallJobs + "steps: [{command: \"! grep -qr " +
		"'clone-token-valu[e]' . /proc/self/environ\"}]\n"})
	must(t, err)
	added, err := c.AddRepo(ctx, api.NewRepo{CloneURL: server.url + "/acme/api", RepoOptions: api.RepoOptions{
		Settings: map[string]string{"poll": "1s", "pipeline-path": "ci/build.yml"},
	}})
	must(t, err)
	if !strings.Contains(added.RemoteError, "--credentials-file") || added.Repo.Name != "acme/api" {
		t.Errorf("got %+v, want acme/api and advice on credentials", added)
	}
	awaitRepo(t, c, "acme/api", "the poll fails", func(r api.Repo) bool { return r.PollError != "" })

	changed, err := c.ChangeRepo(ctx, "acme/api", api.RepoChange{RepoOptions: api.RepoOptions{
		Settings: map[string]string{"clone-credentials": "ci:" + cloneToken},
	}})
	must(t, err)
	if changed.RemoteError != "" || changed.Repo.DefaultBranch != "trunk" {
		t.Errorf("got %+v, want the default branch trunk", changed)
	}
	first := awaitRepo(t, c, "acme/api", "the first build", func(r api.Repo) bool { return r.Builds == 1 })
	wantStatus(t, waitBuild(t, c, first.Newest.ID), fsm.Passed)

	cluster.Stop(t)
	sha, err := repo.Commit("second", nil)
	must(t, err)
	cluster.Restart(t)
	second := awaitRepo(t, c, "acme/api", "the second build", func(r api.Repo) bool { return r.Newest.SHA == sha })
	wantStatus(t, waitBuild(t, c, second.Newest.ID), fsm.Passed)
	if second.Builds != 2 || second.PollError != "" || strings.Contains(cluster.Nodes[0].Log(), cloneToken) {
		t.Errorf("got %+v, want two builds, no error, and no token in the log", second)
	}
	must(t, c.RemoveRepo(ctx, "acme/api"))
	if repos, err := c.Repos(ctx); err != nil || len(repos)+len(buildIDs(t, c)) > 0 {
		t.Errorf("after the removal: %v, %v", repos, err)
	}
}

func TestWebhooksFollowRenames(t *testing.T) {
	needs.Time(t)
	server := newPrivateServer(t)
	cluster := testnode.Start(t, 1, func(cfg *node.Config) {
		cfg.Intake.Webhooks.Secret = clusterSecret
		cfg.Intake.Webhooks.GitHubHosts = []string{strings.TrimPrefix(server.url, "http://")}
	})
	n, c, ctx, repo := cluster.Nodes[0], cluster.Client(t), testnode.Context(t), server.create(t, "acme/api")
	sha := commit(t, repo, needsSecret)
	added, err := c.AddRepo(ctx, api.NewRepo{CloneURL: server.url + "/acme/api", RepoOptions: api.RepoOptions{
		GenerateWebhookSecret: true, Settings: map[string]string{"clone-credentials": "ci:" + cloneToken},
	}})
	must(t, err)
	must(t, c.SetSecret(ctx, "acme/api", "KEY", "the-first-secret"))
	for i := range 9 { // more than one command holds
		must(t, c.SetSecret(ctx, "acme/api", fmt.Sprint("LARGE", i), strings.Repeat("x", 32<<10)))
	}
	must(t, c.SetSecret(ctx, "vault/**", "OTHER", "another-secret"))
	wantBuild := func(secret, name, sha string, want fsm.Status) {
		t.Helper()
		_, id := server.webhook(t, n, secret, name, 7, sha)
		b := waitBuild(t, c, id)
		if wantStatus(t, b, want); b.Repo != name {
			t.Errorf("build %d is in %s, want %s", id, b.Repo, name)
		}
	}
	wantResponse := func(secret, name string, want int) {
		t.Helper()
		if status, id := server.webhook(t, n, secret, name, 7, strings.Repeat("1", 40)); status != want || id != 0 {
			t.Errorf("webhook for %s: got %d and build %d, want %d and no build", name, status, id, want)
		}
	}
	wantBuild(added.WebhookSecret, "acme/api", sha, fsm.Passed)

	// Another repository claims the ID: with its own secret, and with that of acme/api.
	foreign := commit(t, server.create(t, "evil/a"), needsSecret+"# other\n")
	wantBuild(clusterSecret, "evil/a", foreign, fsm.Errored)
	commit(t, server.create(t, "evil/b"), needsSecret+"# other\n")
	wantResponse(added.WebhookSecret, "evil/b", http.StatusForbidden)
	// Equal refs do not prove a rename.
	must(t, os.Symlink(repo.Dir, filepath.Join(server.root, "acme/core")))
	wantResponse(added.WebhookSecret, "acme/core", http.StatusForbidden)
	server.renamed.Store(new("vault/api"))
	must(t, os.Mkdir(filepath.Join(server.root, "vault"), 0o755))
	must(t, os.Symlink(repo.Dir, filepath.Join(server.root, "vault/api")))
	wantResponse(added.WebhookSecret, "vault/api", http.StatusForbidden)

	server.renamed.Store(new("acme/core"))
	wantBuild(added.WebhookSecret, "acme/core", commit(t, repo, needsSecret), fsm.Passed)
	renamed, err := c.Repo(ctx, "acme/core")
	if _, oldErr := c.Repo(ctx, "acme/api"); err != nil || oldErr == nil || renamed.Builds != 2 ||
		renamed.CloneURL != server.url+"/acme/core" {
		t.Errorf("got %+v and %v, want both builds and the new URL under the new name only", renamed, err)
	}

	// After a rename by a user, the forge's name still leads to the repository and requires its secret.
	_, err = c.RenameRepo(ctx, "acme/core", "backend")
	must(t, err)
	wantResponse(clusterSecret, "acme/core", http.StatusForbidden)
	_, id := server.webhook(t, n, added.WebhookSecret, "acme/core", 7, commit(t, repo, needsSecret))
	if b := waitBuild(t, c, id); b.Repo != "backend" || b.Status != fsm.Passed {
		t.Errorf("got %s in %s, want a passed build of backend", describe(b), b.Repo)
	}
	_, err = c.ChangeRepo(ctx, "backend", api.RepoChange{RepoOptions: api.RepoOptions{Settings: map[string]string{"enabled": "false"}}})
	must(t, err)
	wantResponse(added.WebhookSecret, "acme/core", http.StatusOK)
}

func TestRepoRequestsAreChecked(t *testing.T) {
	cluster := testnode.Start(t, 1, nil)
	server, c, ctx := newPrivateServer(t), cluster.Client(t), testnode.Context(t)
	url := server.url + "/acme/api"
	_, err := c.AddRepo(ctx, api.NewRepo{CloneURL: url})
	must(t, err)
	token, err := c.CreateToken(ctx, api.NewToken{Name: "team", Role: fsm.RoleAdmin, Repos: []string{"team/*"}}, client.NewKey())
	must(t, err)
	scoped, err := client.New(client.Config{Addrs: []string{cluster.Nodes[0].API}, Token: token.Secret})
	must(t, err)
	add := func(c *client.Client, repo api.NewRepo) error { _, err := c.AddRepo(ctx, repo); return err }
	with := func(name, value string) api.NewRepo {
		return api.NewRepo{CloneURL: url + "2", RepoOptions: api.RepoOptions{Settings: map[string]string{name: value}}}
	}
	_, renameErr := scoped.RenameRepo(ctx, "acme/api", "team/api")
	_, buildErr := c.CreateBuild(ctx, api.NewBuild{Repo: "acme/api", CloneURL: url + "2", SHA: strings.Repeat("1", 40)}, client.NewKey())
	for name, tc := range map[string]struct {
		err  error
		code string
	}{
		"twice":             {add(c, api.NewRepo{CloneURL: url}), api.CodeConflict},
		"same URL":          {add(c, api.NewRepo{CloneURL: url + ".git", Name: "other"}), api.CodeConflict},
		"other letter case": {add(c, api.NewRepo{CloneURL: url + "2", Name: "Acme/API"}), api.CodeConflict},
		"password in URL":   {add(c, api.NewRepo{CloneURL: strings.Replace(url, "//", "//ci:"+cloneToken+"@", 1)}), api.CodeInvalid},
		"remote helper":     {add(c, api.NewRepo{CloneURL: "ext::true"}), api.CodeInvalid},
		"pattern as name":   {add(c, api.NewRepo{CloneURL: url + "2", Name: "acme/**"}), api.CodeInvalid},
		"path outside":      {add(c, with("pipeline-path", "../x.yml")), api.CodeInvalid},
		"short interval":    {add(c, with("poll", "1ms")), api.CodeInvalid},
		"token only":        {add(c, with("clone-credentials", cloneToken)), api.CodeInvalid},
		"key for HTTP":      {add(c, with("deploy-key", "x")), api.CodeInvalid},
		"outside the scope": {add(scoped, api.NewRepo{CloneURL: url + "2"}), api.CodeForbidden},
		"foreign URL":       {add(scoped, api.NewRepo{CloneURL: url + "2", Name: "team/api"}), api.CodeForbidden},
		"scoped removal":    {scoped.RemoveRepo(ctx, "acme/api"), api.CodeNotFound},
		"scoped rename":     {renameErr, api.CodeForbidden},
		"build elsewhere":   {buildErr, api.CodeInvalid},
	} {
		if p, ok := errors.AsType[*api.Problem](tc.err); !ok || p.Code != tc.code || strings.Contains(p.Detail, cloneToken) {
			t.Errorf("%s: got %v, want the code %s and no token", name, tc.err, tc.code)
		}
	}
}

func TestUnconfirmedRenameBuildsSeparately(t *testing.T) {
	needs.Time(t)
	server := newPrivateServer(t)
	cluster := testnode.Start(t, 1, func(cfg *node.Config) {
		cfg.Intake.Webhooks.Secret = clusterSecret
		cfg.Intake.Webhooks.GitHubHosts = []string{strings.TrimPrefix(server.url, "http://")}
	})
	n, c, ctx := cluster.Nodes[0], cluster.Client(t), testnode.Context(t)
	_, err := c.AddRepo(ctx, api.NewRepo{CloneURL: server.url + "/open/api"})
	must(t, err)
	sha := commit(t, server.create(t, "open/api"), needsSecret)
	for _, name := range []string{"open/api", "evil/later"} { // the second does not exist at the forge
		server.webhook(t, n, clusterSecret, name, 7, sha)
	}
	for _, name := range []string{"open/api", "evil/later"} {
		if r, err := c.Repo(ctx, name); err != nil || r.Builds != 1 {
			t.Errorf("%s: got %d builds and %v, want 1 build", name, r.Builds, err)
		}
	}
	if !strings.Contains(n.Log(), "narwhal repo rename") {
		t.Error("the log does not say how to rename the repository")
	}
}
