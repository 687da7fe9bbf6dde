package forgetest

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/cgi"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

func isGitRequest(r *http.Request) bool {
	return !strings.HasPrefix(r.URL.Path, "/api/") && gitPath.MatchString(r.URL.Path)
}

// gitPath splits the path of a git request into the project and the rest. As on a real forge, ".git" is optional.
var gitPath = regexp.MustCompile(`^/(.*?)(?:\.git/(.*)|/(info/refs|git-upload-pack))$`)

// serveGit serves fetches over git's smart HTTP protocol, and LFS downloads. A private project needs a token as the
// password. Only Gitea redirects a project's old path.
func (f *Forge) serveGit(w http.ResponseWriter, r *http.Request) {
	parts := gitPath.FindStringSubmatch(r.URL.Path)
	name, rest := parts[1], parts[2]+parts[3]
	f.mu.Lock()
	project, moved := f.resolve(name)
	f.mu.Unlock()
	r = r.Clone(r.Context())
	r.URL.Path = "/" + project + ".git/" + rest
	if moved && f.Kind == "gitea" {
		http.Redirect(w, r, r.URL.RequestURI(), http.StatusTemporaryRedirect)
		return
	}
	if code := f.authorizeGit(r, project); code != http.StatusOK {
		w.Header().Set("WWW-Authenticate", `Basic realm="forge"`)
		http.Error(w, http.StatusText(code), code)
		return
	}
	if name, ok := strings.CutPrefix(rest, lfsPath); ok {
		f.serveLFS(w, r, project, name)
		return
	}
	f.countFetch(r)
	programs, err := gitExecPath()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	env := []string{"GIT_PROJECT_ROOT=" + f.gitRoot, "GIT_HTTP_EXPORT_ALL=1", "GIT_PROTOCOL=" + r.Header.Get("Git-Protocol")}
	(&cgi.Handler{Path: filepath.Join(strings.TrimSpace(string(programs)), "git-http-backend"), Env: env}).ServeHTTP(w, r)
}

// countFetch counts a request if it asks for objects, and not only for refs.
func (f *Forge) countFetch(r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a truncated request fails in the backend
	r.Body = io.NopCloser(bytes.NewReader(body))
	f.mu.Lock()
	defer f.mu.Unlock()
	if bytes.Contains(body, []byte("want ")) || r.Header.Get("Content-Encoding") != "" { // git compresses long lists
		f.fetches++
	}
}

// Fetches returns the number of requests for git's objects, except those to the API.
func (f *Forge) Fetches() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.fetches
}

// gitExecPath finds git's programs. Running one directly saves a process for each request.
var gitExecPath = sync.OnceValues(func() ([]byte, error) { return exec.Command("git", "--exec-path").Output() })

func (f *Forge) authorizeGit(r *http.Request, project string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.Contains(f.Public, project) {
		return http.StatusOK
	}
	name, password, _ := r.BasicAuth()
	switch user := f.userOf(password); {
	case len(r.Header.Values("Authorization")) > 1: // as from nginx, which is often in front of a forge
		return http.StatusBadRequest
	case user == nil, name == "":
		return http.StatusUnauthorized
	case slices.Contains(f.disabled, user.ID):
		return http.StatusForbidden
	case user.Repos[project] == "":
		return http.StatusNotFound
	case !user.tokenAllows(f.Kind, readCode):
		return http.StatusForbidden
	}
	return http.StatusOK
}

// Commit commits files to a branch of a project, and returns the commit's SHA. A new branch starts at main. It sends
// no webhook. The forge must have been started.
func (f *Forge) Commit(t testing.TB, project, branch string, files map[string]string) string {
	t.Helper()
	return f.commit(t, project, branch, files)
}

// SetTag creates or moves a tag of a project. It sends no webhook.
func (f *Forge) SetTag(t testing.TB, project, tag, sha string) {
	t.Helper()
	f.git(t, project, "update-ref", "refs/tags/"+tag, sha)
}

// AddSubmodule commits a project's only submodule, which is at commit sha of url.
func (f *Forge) AddSubmodule(t testing.TB, project, branch, path, url, sha string) {
	t.Helper()
	config := fmt.Sprintf("[submodule %q]\n\tpath = %s\n\turl = %s\n", path, path, url)
	f.commit(t, project, branch, map[string]string{".gitmodules": config}, "160000,"+sha+","+path)
}

// AddSymlink commits a symbolic link, and returns the commit's SHA.
func (f *Forge) AddSymlink(t testing.TB, project, branch, path, target string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "blob")
	if err := os.WriteFile(file, []byte(target), 0o600); err != nil {
		t.Fatal(err)
	}
	return f.commit(t, project, branch, nil, "120000,"+f.git(t, project, "hash-object", "-w", file)+","+path)
}

// commit is Commit with further index entries, each as MODE,SHA,PATH.
func (f *Forge) commit(t testing.TB, project, branch string, files map[string]string, entries ...string) string {
	t.Helper()
	if _, err := os.Stat(f.gitDir(project)); err != nil {
		f.git(t, project, "init", "--quiet", "--bare", "--initial-branch=main")
	}
	work, args := t.TempDir(), []string{"commit-tree", "-m", "Update " + branch}
	f.git(t, project, "read-tree", "--empty")
	for _, start := range []string{branch, "main"} {
		if parent := f.head(t, project, start); parent != "" {
			f.git(t, project, "read-tree", parent)
			args = append(args, "-p", parent)
			break
		}
	}
	for name, content := range files {
		file := filepath.Join(work, "blob")
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		entries = append(entries, "100644,"+f.git(t, project, "hash-object", "-w", file)+","+name)
	}
	for _, entry := range entries {
		f.git(t, project, "update-index", "--add", "--cacheinfo", entry)
	}
	sha := f.git(t, project, append(args, f.git(t, project, "write-tree"))...)
	f.git(t, project, "update-ref", "refs/heads/"+branch, sha)
	return sha
}

// head returns the commit of a branch, or "".
func (f *Forge) head(t testing.TB, project, branch string) string {
	t.Helper()
	return f.git(t, project, "for-each-ref", "--format=%(objectname)", "refs/heads/"+branch)
}

// target is the object that a ref points to. The fields after id describe its commit, also for an annotated tag.
type target struct{ id, commit, message, author string }

// refs returns the targets of a project's refs.
func (f *Forge) refs(t testing.TB, project string) map[string]target {
	t.Helper()
	const format = "--format=%(refname)|%(objectname)|%(if)%(*objectname)%(then)%(*objectname)|%(*authorname)|%(*subject)" +
		"%(else)%(objectname)|%(authorname)|%(subject)%(end)"
	refs := make(map[string]target)
	for line := range strings.Lines(f.git(t, project, "for-each-ref", format)) {
		fields := strings.SplitN(strings.TrimSpace(line), "|", 5)
		refs[fields[0]] = target{id: fields[1], commit: fields[2], author: fields[3], message: fields[4]}
	}
	return refs
}

func (f *Forge) gitDir(project string) string { return filepath.Join(f.gitRoot, project+".git") }

func (f *Forge) git(t testing.TB, project string, args ...string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(f.gitDir(project)), 0o700); err != nil {
		t.Fatal(err)
	}
	out, err := f.gitCommand(project, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("git %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

func (f *Forge) gitCommand(project string, args ...string) *exec.Cmd {
	cmd := exec.Command("git", append([]string{"-c", "user.name=Test", "-c", "user.email=test@example.com"}, args...)...)
	cmd.Env = append(os.Environ(), "GIT_DIR="+f.gitDir(project), "GIT_CONFIG_GLOBAL=/dev/null")
	return cmd
}
