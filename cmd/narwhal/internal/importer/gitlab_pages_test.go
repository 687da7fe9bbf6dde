package importer

import (
	"fmt"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
)

const pagesToken = "pages-token"

// shellOutput runs a script in a directory, and returns its output.
func shellOutput(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s\n%v: %s", script, err, out)
	}
	return string(out)
}

// fakeGitLab serves the project acme/api, and returns its URL and its repository. Each request for the pipeline of a
// pushed commit gets the next of statuses; "" means that the pipeline does not exist yet.
func fakeGitLab(t *testing.T, statuses ...string) (url, repo string) {
	git, err := exec.LookPath("git")
	if err != nil {
		t.Fatal(err)
	}
	root := t.TempDir()
	repo = filepath.Join(root, "acme", "api.git")
	shellOutput(t, root, "git init --quiet --bare acme/api.git")
	backend := &cgi.Handler{Path: git, Args: []string{"http-backend"},
		Env: []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=ci"}}
	pending := make(chan string, len(statuses))
	for _, status := range statuses {
		pending <- status
	}
	close(pending)
	mux := http.NewServeMux()
	mux.HandleFunc("/acme/api.git/", func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != pagesToken {
			w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		backend.ServeHTTP(w, r)
	})
	mux.HandleFunc("GET /api/v4/projects/{id}/pipelines", func(w http.ResponseWriter, r *http.Request) {
		head, _ := os.ReadFile(filepath.Join(repo, "refs/heads/narwhal-pages")) // a missing branch matches no commit
		status, ok := <-pending
		switch {
		case !ok || r.Header.Get("Private-Token") != pagesToken || r.PathValue("id") != "acme/api" ||
			r.FormValue("sha")+"\n" != string(head):
			w.WriteHeader(http.StatusNotFound)
		case status == "":
			_, _ = fmt.Fprint(w, "[]")
		default:
			_, _ = fmt.Fprintf(w, `[{"id":1,"status":%q}]`, status)
		}
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL, repo
}

// publishPages converts a Pages job, and runs its deployment in a workspace that the script setup fills.
func publishPages(t *testing.T, url, token, setup string) (string, error) {
	t.Helper()
	jobs, _ := planGitLab(t, "site: {script: [make], pages: {publish: out/my site}}")
	deploy, workspace := jobs[1], t.TempDir()
	shellOutput(t, workspace, setup)
	deploy.Steps[0].Command = slices.Insert(deploy.Steps[0].Command, 0, "sleep() { :; }")
	return runStep(t, deploy, 0, workspace, "CI_SERVER_URL="+url, "GITLAB_PAGES_TOKEN="+token, "NARWHAL_REPO=acme/api")
}

func TestPagesPublishesTheSite(t *testing.T) {
	needs.Packages(t, "curl")
	url, repo := fakeGitLab(t, "", "running", "success", "success")
	for _, page := range []string{"old", "new"} {
		setup := "mkdir -p 'out/my site'; cd out/my*; echo '*' >.gitignore; echo text >" + page
		if out, err := publishPages(t, url, pagesToken, setup); err != nil || strings.Contains(out, pagesToken) {
			t.Fatalf("error %v, or the output has the token:\n%s", err, out)
		}
	}
	if message := shellOutput(t, repo, "git log --format=%s narwhal-pages"); strings.Count(message, "\n") != 1 ||
		!strings.Contains(message, "[skip narwhal]") {
		t.Errorf("the branch has the commits %q; want one that narwhal does not build", message)
	}

	// Run the job of the branch, as GitLab would.
	checkout := t.TempDir()
	shellOutput(t, checkout, "git clone --quiet --branch narwhal-pages "+draft.ShellQuote(repo)+" .")
	jobs, _ := planGitLab(t, shellOutput(t, checkout, "cat .gitlab-ci.yml"))
	if out, err := runStep(t, jobs[0], 0, checkout); err != nil || jobs[0].Name != "pages" {
		t.Fatalf("job %s: %v: %s", jobs[0].Name, err, out)
	}
	if got := shellOutput(t, checkout, "LC_ALL=C ls -A public; cat public/new"); got != ".gitignore\nnew\ntext\n" {
		t.Errorf("the site has %q", got)
	}
}

func TestPagesFailsUnlessPublished(t *testing.T) {
	const site = "mkdir -p 'out/my site'"
	for name, test := range map[string]struct{ status, token, setup string }{
		"failed pipeline":   {"failed", pagesToken, site},
		"canceled pipeline": {"canceled", pagesToken, site},
		"wrong token":       {"success", "other", site},
		"no site":           {"success", pagesToken, "true"},
	} {
		url, _ := fakeGitLab(t, test.status, "success")
		if out, err := publishPages(t, url, test.token, test.setup); err == nil {
			t.Errorf("%s: the job passed:\n%s", name, out)
		}
	}
}

func TestPagesJobs(t *testing.T) {
	jobs, notes := planGitLab(t, "pages: {script: [make], allow_failure: true}")
	if len(jobs) != 2 || !slices.Equal(jobs[1].Needs, []string{"pages"}) || !jobs[1].AllowFailure {
		t.Fatalf("got %+v; want a job that builds, and one that needs it and may also fail", jobs)
	}
	for _, setup := range []string{"narwhal-pages", "runner", "write_repository", "CI_SERVER_URL"} {
		if !hasNote(notes, 1, setup) {
			t.Errorf("no note mentions %s: %v", setup, notes)
		}
	}
	for _, keys := range []string{
		"pages: {path_prefix: beta}", "pages: {expire_in: 1 week}", "parallel: 2", "parallel: {matrix: [{A: [a, b]}]}",
		"allow_failure: true, artifacts: {paths: [public], when: always}",
	} {
		jobs := planText(t, gitlabFile, "pages: {script: [make], "+keys+"}", pipeline.Facts{Event: "push", Branch: "a"})
		if jobs[0].Steps[0].Name != "script" || jobs[len(jobs)-1].Steps[0].Name != "import-incomplete" {
			t.Errorf("%s: got %+v; want a job that builds, and a deployment that fails", keys, jobs)
		}
	}
}
