package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// lfsServer implements the download part of the Git LFS API.
type lfsServer map[string]string // file contents by SHA-256

// pointer stores a file and returns the LFS pointer that replaces it in a repository.
func (s lfsServer) pointer(text string) string {
	id := fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
	s[id] = text
	return fmt.Sprintf("version https://git-lfs.github.com/spec/v1\noid sha256:%s\nsize %d\n", id, len(text))
}

// middleware serves LFS requests for all repositories, and passes other requests to git.
func (s lfsServer) middleware(git http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, found := s[path.Base(r.URL.Path)]
		switch {
		case strings.HasSuffix(r.URL.Path, ".git/info/lfs/objects/batch"):
			s.batch(w, r)
		case found:
			_, _ = io.WriteString(w, text)
		default:
			git.ServeHTTP(w, r)
		}
	})
}

func (s lfsServer) batch(w http.ResponseWriter, r *http.Request) {
	type object struct {
		ID      string         `json:"oid"`
		Size    int            `json:"size"`
		Actions map[string]any `json:"actions,omitempty"`
	}
	var batch struct {
		Objects []object `json:"objects"`
	}
	if err := json.NewDecoder(r.Body).Decode(&batch); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	for i := range batch.Objects {
		o := &batch.Objects[i]
		o.Actions = map[string]any{"download": map[string]string{"href": "http://" + r.Host + "/large/" + o.ID}}
	}
	w.Header().Set("Content-Type", "application/vnd.git-lfs+json")
	_ = json.NewEncoder(w).Encode(batch)
}

func requirePassword(want string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != want {
			w.Header().Set("WWW-Authenticate", `Basic realm="forge"`)
			http.Error(w, "not you", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// commitLFSAndSubmodule adds two commits: with the LFS file large.bin, and with ../library.git at the commit head.
func commitLFSAndSubmodule(t *testing.T, r *testcluster.Repository, store lfsServer, head string) {
	_, err := r.Commit("a submodule", map[string]string{
		".gitattributes": "*.bin filter=lfs diff=lfs merge=lfs -text\n", "large.bin": store.pointer("a large file\n"),
		".gitmodules": "[submodule \"library\"]\n\tpath = library\n\turl = ../library.git\n",
	})
	must(t, err)
	must(t, os.Mkdir(filepath.Join(r.Dir, "library"), 0o755)) // or the next commit drops the submodule
	_, err = r.Git("update-index", "--add", "--cacheinfo", "160000,"+head+",library")
	must(t, err)
	_, err = r.Git("commit", "--quiet", "--message", "the library")
	must(t, err)
}

// TestClone checks out submodules and LFS files from a server that requires a token for every request.
func TestClone(t *testing.T) {
	t.Parallel()
	needs.Packages(t, "git-lfs")
	store := make(lfsServer)
	f := newForgeWithMiddleware(t, func(git http.Handler) http.Handler { return requirePassword("hunter2", store.middleware(git)) })
	credentials := filepath.Join(t.TempDir(), "git")
	must(t, os.WriteFile(credentials, []byte("http://narwhal:hunter2@"+f.host+"\n"), 0o600))
	tc := cluster(t, testcluster.Options{Nodes: 1, Protocol: "file,http", Args: []string{"--git-credentials-file", credentials}})
	c := anyNode(t, tc)

	library := f.repository(t, "acme/library")
	head, err := library.Commit("first", map[string]string{"sum.c": "int sum;\n"})
	must(t, err)
	r := f.repository(t, "acme/api")
	build := func(files map[string]string) (fsm.JobID, string) {
		t.Helper()
		sha, err := r.Commit("next", files)
		must(t, err)
		b := awaitEnd(t, c, postCommit(t, tc, r,
			fmt.Sprintf(`{"repo":%q,"clone_url":"%s/acme/api.git","commit":%q,"ref":"refs/heads/main"}`, r.Name, f.url,
				sha)))
		return job(t, b, "all").ID, summarize(b)
	}
	commitLFSAndSubmodule(t, r, store, head)

	const steps = `steps: [{command: 'cat large.bin | head -n 1; ls library; git rev-list --count HEAD'}]`
	id, _ := build(map[string]string{"narwhal.yml": smallJob + `jobs:
  all: {clone: {lfs: true, submodules: true, depth: 2}, ` + steps + `}
`})
	wantLogLines(t, c, id, "a large file", "sum.c", "2")
	id, _ = build(map[string]string{"narwhal.yml": smallJob + "jobs:\n  all: {" + steps + "}\n"})
	wantLogLines(t, c, id, "version https://git-lfs.github.com/spec/v1", "4")

	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		t.Errorf("the other host received %s %s", req.Method, req.URL)
	}))
	defer other.Close()
	for url, wantReason := range map[string]string{
		"file://" + r.Dir:  "differs from the repository's host",
		other.URL + "/lfs": other.Listener.Addr().String(),
	} {
		_, summary := build(map[string]string{
			"narwhal.yml": smallJob + "jobs:\n  all: {clone: {lfs: true}, steps: [{command: echo never}]}\n",
			".lfsconfig":  "[lfs]\n\turl = " + url + "\n",
		})
		if !strings.Contains(summary, wantReason) || strings.Contains(summary, "all passed") {
			t.Errorf("LFS URL %s: %s", url, summary)
		}
	}
}

// TestRunUsesLocalSubmodulesAndLFS checks that `narwhal run` copies submodules and LFS files from the working tree,
// since it has no server to fetch them from.
func TestRunUsesLocalSubmodulesAndLFS(t *testing.T) {
	t.Parallel()
	needs.Packages(t, "git-lfs")
	library, err := testcluster.NewRepository(filepath.Join(t.TempDir(), "library"), "acme/library")
	must(t, err)
	_, err = library.Commit("first", map[string]string{"sum.c": "int sum;\n", ".gitignore": "*.o\n"})
	must(t, err)
	r := repository(t)
	_, err = r.Commit("first", map[string]string{"narwhal.yml": smallJob + `clone: {lfs: true, submodules: true}
steps: [{command: 'cat large.bin; ls library; cat library/*.c'}]
`})
	must(t, err)
	_, err = r.Git("-c", "protocol.file.allow=always", "submodule", "--quiet", "add", library.URL(), "library")
	must(t, err)
	pointer := make(lfsServer).pointer("a large file\n")
	_, err = r.Commit("large", map[string]string{".gitattributes": "*.bin filter=lfs -text\n", "large.bin": pointer})
	must(t, err)
	for name, text := range map[string]string{"large.bin": "a large file\n", "library/new.c": "int more;\n", "library/sum.o": "made"} {
		must(t, os.WriteFile(filepath.Join(r.Dir, name), []byte(text), 0o644))
	}
	stdout, stderr, code := cli(t, nil, "run", "-C", r.Dir, "--executor", "process")
	if code != 0 {
		t.Fatalf("exit status %d: %s%s", code, stdout, stderr)
	}
	for _, want := range []string{"| a large file\n", "| new.c\n", "| sum.c\n", "| int more;\n"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("output does not contain %q:\n%s", want, stdout)
		}
	}
	if strings.Contains(stdout, "sum.o") {
		t.Errorf("a file that git ignores was copied:\n%s", stdout)
	}
}
