package checkout

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
)

type fixedLogin string

func (l fixedLogin) Login(context.Context) (string, error) { return string(l), nil }

const lfsContent = "large file\n"

var lfsOID = fmt.Sprintf("%x", sha256.Sum256([]byte(lfsContent)))

// lfsServer serves api.git to everyone, and one LFS file under any path to a client with the right credentials. Like
// nginx, it rejects a request with two Authorization headers.
type lfsServer struct {
	url    string
	origin *origin
	// action is the JSON of the file's download action, in which OWN stands for the server's URL of the file.
	action string
	// download, if not nil, responds to an authorized download instead of the server.
	download http.HandlerFunc
	// anonymous, if not 0, is the status for a request without credentials, instead of 401.
	anonymous int
	// path is the path of the clone URL. Default: /api.git.
	path   string
	logins atomic.Int32 // LFS requests that had an Authorization header
}

const (
	plainAction = `{"href": "OWN"}`
	// forgeAction has its own Authorization header, like the download actions of GitLab, Gitea and Forgejo.
	forgeAction = `{"href": "OWN", "header": {"Authorization": "Bearer download"}}`
)

func startLFS(t *testing.T, server *lfsServer) *lfsServer {
	t.Helper()
	needs.Packages(t, "git-lfs")
	if _, err := exec.LookPath("git-lfs"); err != nil {
		t.Fatalf("%v; install it with `scripts/deps.sh git-lfs`", err)
	}
	root := t.TempDir()
	server.origin = originAt(t, root, "api.git", "sha1")
	server.url = serve(t, root, server.filter).URL
	return server
}

func (s *lfsServer) filter(w http.ResponseWriter, r *http.Request, git http.Handler) {
	logins := r.Header.Values("Authorization")
	if r.URL.Path == "/renamed.git/info/refs" { // like Gitea, which does not redirect LFS requests
		http.Redirect(w, r, "/api.git/info/refs?"+r.URL.RawQuery, http.StatusMovedPermanently)
		return
	}
	if !strings.Contains(r.URL.Path, "/info/lfs/") {
		git.ServeHTTP(w, r)
		return
	}
	s.logins.Add(int32(min(len(logins), 1)))
	switch {
	case len(logins) > 1:
		w.WriteHeader(http.StatusBadRequest)
	case strings.HasPrefix(r.URL.Path, "/renamed.git/"):
		w.WriteHeader(http.StatusNotFound)
	case strings.HasPrefix(r.URL.Path, "/old.git/"):
		http.Redirect(w, r, strings.Replace(r.URL.Path, "old", "api", 1), http.StatusTemporaryRedirect)
	case len(logins) == 0 && s.anonymous != 0:
		w.WriteHeader(s.anonymous)
	case len(logins) == 0, logins[0] != "Basic "+basic && logins[0] != "Bearer download":
		w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
		w.WriteHeader(http.StatusUnauthorized)
	case strings.HasSuffix(r.URL.Path, "/batch"):
		action := strings.Replace(s.action, "OWN", "http://"+r.Host+"/api.git/info/lfs/objects/"+lfsOID, 1)
		w.Header().Set("Content-Type", "application/vnd.git-lfs+json")
		fmt.Fprintf(w, `{"objects": [{"oid": %q, "size": %d, "actions": {"download": %s}}]}`, lfsOID, len(lfsContent), action)
	case s.download != nil:
		s.download(w, r)
	default:
		fmt.Fprint(w, lfsContent)
	}
}

// checkout checks out a commit with the LFS file and the given lines in the section lfs of .lfsconfig. It fails the
// test if the credentials are in a file of the workspace.
func (s *lfsServer) checkout(t *testing.T, access Access, config string) error {
	t.Helper()
	pointer := fmt.Sprintf("version https://git-lfs.github.com/spec/v1\noid sha256:%s\nsize %d\n", lfsOID, len(lfsContent))
	tree := files{".lfsconfig": "[lfs]\n" + config + "\n", ".gitattributes": "*.bin filter=lfs\n", "a.bin": pointer}
	c := s.origin.commitAt(s.origin.commit("refs/heads/main", tree), "refs/heads/main")
	c.CloneURL = s.url + cmp.Or(s.path, "/api.git")
	access.URL = c.CloneURL
	ctx, dir := WithAccess(t.Context(), access), t.TempDir()
	mirrors := open(t, func(cfg *Config) { // by default, git-lfs retries a failed download for half a minute
		cfg.Env = []string{"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=lfs.transfer.maxretries", "GIT_CONFIG_VALUE_0=1"}
	})
	if err := mirrors.Ensure(ctx, c); err != nil {
		t.Fatal(err)
	}
	err := mirrors.Checkout(ctx, c, pipeline.Clone{LFS: true}, dir)
	if got := read(t, dir+"/a.bin"); err == nil && got != lfsContent {
		t.Errorf("a.bin has %q", got)
	}
	if err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		data, _ := os.ReadFile(path) // fails for a directory
		if hasCredentials(data) {
			t.Errorf("%s has the credentials", path)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return err
}

var ownLogin = Access{Credentials: user + ":" + secret, Submodules: true}

func TestLFSSendsOneAuthorizationHeader(t *testing.T) {
	t.Parallel()
	if err := startLFS(t, &lfsServer{action: forgeAction}).checkout(t, ownLogin, ""); err != nil {
		t.Error(err)
	}
}

func TestLFSDownloads(t *testing.T) {
	t.Parallel()
	storage := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Errorf("another host got credentials for %s", r.URL.Path)
		}
		if r.URL.Path == "/private" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, lfsContent)
	}))
	t.Cleanup(storage.Close)
	toStorage := http.RedirectHandler(storage.URL+"/file", http.StatusFound).ServeHTTP
	toPrivate := http.RedirectHandler(storage.URL+"/private", http.StatusFound).ServeHTTP
	for name, tt := range map[string]struct {
		server *lfsServer
		config string
		fails  bool
	}{
		"without a header":          {server: &lfsServer{action: plainAction}},
		"403 without credentials":   {server: &lfsServer{action: forgeAction, anonymous: http.StatusForbidden}},
		"404 without credentials":   {server: &lfsServer{action: plainAction, anonymous: http.StatusNotFound}},
		"redirect on the same host": {server: &lfsServer{action: forgeAction}, config: "url = SERVER/old.git/info/lfs"},
		"renamed repository":        {server: &lfsServer{action: forgeAction, path: "/renamed.git"}},
		"renamed, with its own URL": {
			server: &lfsServer{action: forgeAction, path: "/renamed.git"}, config: "url = SERVER/renamed.git/info/lfs",
		},
		"on another host":               {server: &lfsServer{action: `{"href": "` + storage.URL + `/file"}`}},
		"redirect to another host":      {server: &lfsServer{action: forgeAction, download: toStorage}},
		"another host requires a login": {server: &lfsServer{action: `{"href": "` + storage.URL + `/private"}`}, fails: true},
		"403, then a redirect":          {server: &lfsServer{action: forgeAction, anonymous: http.StatusForbidden, download: toStorage}},
		"403, then a redirect to a login": {
			server: &lfsServer{action: plainAction, anonymous: http.StatusForbidden, download: toPrivate}, fails: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startLFS(t, tt.server)
			if err := s.checkout(t, ownLogin, strings.Replace(tt.config, "SERVER", s.url, 1)); (err != nil) != tt.fails {
				t.Errorf("error = %v", err)
			}
		})
	}
}

// After some errors, git-lfs writes the output of `git lfs env` to a log in the workspace.
func TestLFSLogHasNoCredentials(t *testing.T) {
	t.Parallel()
	needs.Packages(t, "git-lfs")
	var out bytes.Buffer
	server := remote{url: "https://git.example.com/api.git", scheme: "https", host: "git.example.com"}
	inv := invocation{gitDir: t.TempDir(), remote: &server, login: user + ":" + secret, lfs: true, stdout: &out}
	if err := open(t).git.run(t.Context(), inv, "lfs", "env"); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), "GIT_CONFIG_PARAMETERS=") || hasCredentials(out.Bytes()) {
		t.Errorf("want git's variables without the credentials, got\n%s", &out)
	}
}

func hasCredentials(data []byte) bool {
	return bytes.Contains(data, []byte(secret)) || bytes.Contains(data, []byte(basic))
}

// Old versions of git-lfs repeat a rejected login without limit, which can lock the account.
func TestLFSTriesWrongCredentialsOnce(t *testing.T) {
	t.Parallel()
	s := startLFS(t, &lfsServer{action: forgeAction})
	if err := s.checkout(t, Access{Credentials: user + ":wrong"}, ""); !errors.Is(err, ErrAuth) || s.logins.Load() != 1 {
		t.Errorf("after %d logins: %v", s.logins.Load(), err)
	}
}

// A commit can name any repository of the host in its .lfsconfig. That one gets the credentials of a submodule.
func TestLFSSendsForgeLoginOnlyToOwnRepository(t *testing.T) {
	t.Parallel()
	s := startLFS(t, &lfsServer{action: forgeAction})
	own, other := "url = "+s.url+"/api.git/info/lfs", "url = "+s.url+"/other.git/info/lfs"
	forge, fork := Access{Forge: fixedLogin(user + ":" + secret), Submodules: true}, Access{Credentials: user + ":" + secret}
	for name, tt := range map[string]struct {
		access Access
		config string
		want   error
	}{
		"forge, no URL":    {forge, "fetchexclude = docs", nil},
		"forge, own URL":   {forge, own, nil},
		"forge, other URL": {forge, other, ErrAuth},
		"fork, own URL":    {fork, own, nil},
		"fork, other URL":  {fork, other, ErrAuth},
		"token, other URL": {ownLogin, other, nil},
	} {
		err := s.checkout(t, tt.access, tt.config)
		if logins := s.logins.Swap(0); !errors.Is(err, tt.want) || (logins > 0) != (tt.want == nil) {
			t.Errorf("%s: after %d logins: error = %v, want %v", name, logins, err, tt.want)
		}
	}
}

func TestLFSOfAnonymousSubmoduleUsesNoSSH(t *testing.T) {
	t.Parallel()
	mirrors := open(t, func(cfg *Config) { cfg.Protocols = allProtocols })
	w := workspace{mirrors: mirrors, mirror: &mirror{git: mirrors.git}, dir: t.TempDir()}
	if err := os.WriteFile(w.dir+"/.lfsconfig", []byte("[lfs]\nurl = ssh://git@other.invalid/lib\n"), 0o644); err != nil {
		t.Fatal(err)
	}

	for anonymous, want := range map[bool]error{false: nil, true: ErrForbidden} {
		server := remote{url: "https://other.invalid/lib", scheme: "https", host: "other.invalid", anonymous: anonymous}
		_, err := w.lfsConfigURLs(t.Context(), invocation{gitDir: w.dir, remote: &server})
		if !errors.Is(err, want) {
			t.Errorf("anonymous = %t: error = %v, want %v", anonymous, err, want)
		}
	}
}

func TestLFSFilesOfSubmodules(t *testing.T) {
	t.Parallel()
	pointer := fmt.Sprintf("version https://git-lfs.github.com/spec/v1\noid sha256:%s\nsize %d\n", lfsOID, len(lfsContent))
	forge, fork := Access{Forge: fixedLogin(user + ":" + secret), Submodules: true}, Access{Credentials: user + ":" + secret}

	for name, tt := range map[string]struct {
		access Access
		config string
		want   error
	}{
		"token":      {ownLogin, "", nil},
		"forge":      {forge, "", ErrAuth},
		"fork":       {fork, "", ErrAuth},
		"other host": {ownLogin, "url = https://other.invalid/lfs", ErrForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startLFS(t, &lfsServer{action: forgeAction})
			tree := files{".lfsconfig": "[lfs]\n" + tt.config + "\n", ".gitattributes": "*.bin filter=lfs\n", "a.bin": pointer}
			lib := s.origin.commit("refs/heads/lib", tree)
			sha := s.origin.commit("refs/heads/main", files{".gitmodules": gitmodules("lib", "../api.git"), "lib": "=> " + lib})
			c := s.origin.commitAt(sha, "refs/heads/main")
			c.CloneURL = s.url + "/api.git"
			tt.access.URL = c.CloneURL

			ctx, dir, mirrors := WithAccess(t.Context(), tt.access), t.TempDir(), open(t)
			if err := mirrors.Ensure(ctx, c); err != nil {
				t.Fatal(err)
			}
			err := mirrors.Checkout(ctx, c, pipeline.Clone{LFS: true, Submodules: true}, dir)

			if logins := s.logins.Load(); !errors.Is(err, tt.want) || (logins > 0) != (tt.want == nil) {
				t.Fatalf("after %d logins: error = %v, want %v", logins, err, tt.want)
			}
			if got := read(t, dir+"/lib/a.bin"); err == nil && got != lfsContent {
				t.Errorf("lib/a.bin has %q", got)
			}
		})
	}
}
