package nativecheckout

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/pipeline"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func runGit(ctx context.Context, dir string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", append([]string{"-c", "user.name=t", "-c", "user.email=t@example.com"}, args...)...)
	cmd.Dir, cmd.Env = dir, []string{"GIT_CONFIG_NOSYSTEM=1", "PATH=" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("git %v: %w: %s", args, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " "), err
}

func git(t *testing.T, dir string, args ...string) string {
	t.Helper()
	out, err := runGit(t.Context(), dir, args...)
	must(t, err)
	return out
}

func write(t *testing.T, path string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(filepath.Base(path)), 0o644))
}

// job is a job of a repository whose branch main has the commits v1, v2 and a third. The branch topic adds one to v2.
type job struct {
	*testing.T
	Mover
	remote, workspace string
	mirrors           *checkout.Mirrors
	github            expr.Value
	masked            []string
}

func newJob(t *testing.T) *job {
	j := &job{T: t, remote: t.TempDir(), workspace: t.TempDir()}
	git(t, j.remote, "init", "-q", "-b", "main")
	for _, c := range [][2]string{{"a/one", "tag -am1 v1"}, {"b/two", "tag v2"}, {"three", "checkout -qb topic v2"}, {"four", "checkout -q main"}} {
		write(t, filepath.Join(j.remote, c[0]))
		git(t, j.remote, "add", ".")
		git(t, j.remote, "commit", "-qm", c[0])
		git(t, j.remote, strings.Fields(c[1])...)
	}
	var err error
	j.mirrors, err = checkout.Open(checkout.Config{Dir: t.TempDir(), Protocols: []string{"file"}}, slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(func() { must(t, j.mirrors.Close()) })
	j.github = expr.Strings(map[string]string{
		"repository": "acme/api", "server_url": "https://forge.test", "workspace": j.workspace,
		"ref": "refs/heads/main", "sha": j.sha("main"),
	})
	j.Mover = Mover{
		Job:  &steps.Job{Checkout: t.TempDir(), Temp: t.TempDir()},
		Mask: func(value string) { j.masked = append(j.masked, value) },
		Git: func(ctx context.Context, dir string, _ []string, args ...string) error {
			_, err := runGit(ctx, dir, args...)
			return err
		},
	}
	return j
}

func (j *job) sha(rev string) string { return git(j.T, j.remote, "rev-parse", rev+"^{commit}") }

// asPullRequest makes main the merge commit of a pull request from topic.
func (j *job) asPullRequest(headRepo string) {
	event, err := expr.ParseJSON(fmt.Appendf(nil, `{"pull_request": {"number": 7, "head": {"sha": %q, "repo": {"full_name": %q}}}}`,
		j.sha("topic"), headRepo))
	must(j.T, err)
	j.github = j.github.With("event", event).With("ref", expr.Str("refs/pull/7/merge")).With("head_ref", expr.Str("topic"))
}

// with parses inputs such as "ref=main path=x".
func with(text string) expr.Value {
	inputs := expr.Map()
	for _, field := range strings.Fields(text) {
		name, value, _ := strings.Cut(field, "=")
		inputs = inputs.With(name, expr.Str(value))
	}
	return inputs
}

const uses = "actions/checkout@v4"

// stage stages a checkout for each of the steps' inputs, as the node does.
func (j *job) stage(steps ...string) {
	var list []Staged
	for i, inputs := range steps {
		want := Plan(uses, with(inputs), nil, j.github).Stage
		c := fsm.Commit{Repo: "acme/api", CloneURL: j.remote, SHA: j.github.Get("sha").String(), Ref: j.github.Get("ref").String()}
		if want.Head {
			c.SHA = j.sha("topic")
		}
		list = append(list, Staged{Checkout: *want, Dir: strconv.Itoa(i), SHA: c.SHA, URL: c.CloneURL})
		must(j.T, j.mirrors.Ensure(j.Context(), c))
		must(j.T, j.mirrors.Checkout(j.Context(), c, pipeline.Clone{Depth: want.Depth}, filepath.Join(j.Job.Checkout, list[i].Dir)))
	}
	must(j.T, WriteList(j.Job.Checkout, list))
}

func (j *job) try(inputs string) (*steps.NativeStep, bool, error) {
	step := &steps.NativeStep{Uses: uses, Inputs: with(inputs), GitHub: j.github, Printf: j.Logf, Outputs: map[string]string{}}
	handled, err := j.Mover.Run(j.Context(), step)
	return step, handled, err
}

func (j *job) run(inputs string) *steps.NativeStep {
	j.Helper()
	step, handled, err := j.try(inputs)
	if err != nil || !handled {
		j.Fatalf("%s: handled %v, error %v", inputs, handled, err)
	}
	return step
}

func (j *job) wantGit(command, want string) {
	j.Helper()
	if got := git(j.T, j.workspace, strings.Fields(command)...); got != want {
		j.Errorf("git %s: got %q, want %q", command, got, want)
	}
}

func (j *job) wantFiles(want string) {
	j.Helper()
	entries, err := os.ReadDir(j.workspace)
	must(j.T, err)
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if got := strings.Join(names, " "); got != want {
		j.Errorf("the workspace has %q, want %q", got, want)
	}
}

func TestRefsAreThoseOfTheAction(t *testing.T) {
	needs.Time(t)
	const own = "heads/main remotes/origin/main"
	for _, tt := range []struct{ event, inputs, commit, head, refs, count, output string }{
		{"push", "", "main", "main", own, "1", "refs/heads/main"},
		{"push", "ref=main fetch-depth=2", "main", "main", own, "2", "main"},
		{"push", "fetch-depth=0", "main", "main", own + " remotes/origin/topic tags/v1 tags/v2", "3", "refs/heads/main"},
		{"push", "fetch-tags=true", "main", "main", own + " tags/v1 tags/v2", "1", "refs/heads/main"},
		{"push", "ref=SHA", "main", "HEAD", "", "1", ""},
		{"tag", "", "v1", "HEAD", "tags/v1", "1", "refs/tags/v1"},
		{"pull", "", "main", "HEAD", "remotes/pull/7/merge", "1", "refs/pull/7/merge"},
		{"pull", "ref=SHA", "topic", "HEAD", "", "1", ""},
		{"pull", "ref=topic", "topic", "topic", "heads/topic remotes/origin/topic", "1", "topic"},
		{"pull", "ref=refs/pull/7/head", "topic", "HEAD", "remotes/pull/7/head", "1", "refs/pull/7/head"},
	} {
		t.Run(tt.event+" "+tt.inputs, func(t *testing.T) {
			j := newJob(t)
			sha := j.sha(tt.commit)
			switch tt.event {
			case "pull":
				j.asPullRequest("acme/api")
			case "tag":
				j.github = j.github.With("ref", expr.Str("refs/tags/v1")).With("sha", expr.Str(sha))
			}
			inputs := strings.ReplaceAll(tt.inputs, "SHA", sha)
			j.stage(inputs)
			j.Git = nil // none of these needs git
			if got := j.run(inputs).Outputs; got["commit"] != sha || got["ref"] != tt.output {
				t.Errorf("got the outputs %v", got)
			}
			j.wantGit("diff-index HEAD", "") // unlike status, it trusts the index
			j.wantGit("rev-parse HEAD --abbrev-ref HEAD", sha+" "+tt.head)
			j.wantGit("for-each-ref --format=%(refname:lstrip=1)", tt.refs)
			j.wantGit("rev-list --count HEAD", tt.count)
			j.wantGit("fetch -q --depth=1 origin topic", "")
			if tt.head != "HEAD" {
				j.wantGit("rev-parse --abbrev-ref @{upstream}", "origin/"+tt.head)
			}
		})
	}
}

func TestSeveralCheckouts(t *testing.T) {
	j := newJob(t)
	j.asPullRequest("acme/api")
	j.stage("", "ref=topic clean=false", "path=sub/dir", "")
	write(t, filepath.Join(j.workspace, "before"))
	j.run("")
	j.wantFiles(".git a b three")
	write(t, filepath.Join(j.workspace, "a/untracked"))
	j.run("ref=topic clean=false")
	j.wantFiles(".git a b four")
	j.run("path=sub/dir")
	j.wantGit("status --short", "?? a/untracked ?? sub/")
	j.wantGit("-C sub/dir rev-parse HEAD", j.sha("main"))
	j.run("")
	j.wantGit("status --short", "")
	if _, _, err := j.try("path=../x"); err == nil {
		t.Error("a path outside the workspace is accepted")
	}
}

func TestSparseCheckout(t *testing.T) {
	j := newJob(t)
	j.stage("", "", "")
	j.run("sparse-checkout=b")
	j.wantFiles(".git b three")
	j.run("sparse-checkout=/a/one sparse-checkout-cone-mode=false")
	j.wantFiles(".git a")
	j.Git = func(context.Context, string, []string, ...string) error { return exec.ErrNotFound }
	j.run("sparse-checkout=b")
	j.wantFiles(".git a b three")
}

func TestCredentials(t *testing.T) {
	j := newJob(t)
	j.stage("", "", "", "")
	const query, login = "config --default none http.https://forge.test/.extraheader", "eC1hY2Nlc3MtdG9rZW46c2VjcmV0"
	j.run("")
	j.wantGit(query, "none")
	j.github = j.github.With("token", expr.Str("secret"))
	j.run("persist-credentials=false")
	j.wantGit(query, "none")

	step := j.run("")
	j.wantGit(query, "AUTHORIZATION: basic "+login)
	if config, _ := os.ReadFile(filepath.Join(j.workspace, ".git/config")); strings.Contains(string(config), login) || j.masked[0] != login {
		t.Errorf("the login is in the workspace, or is not among the masks %q", j.masked)
	}
	must(t, step.Post(t.Context()))
	j.wantGit(query, "none")

	j.run("")
	j.Job.Actions = map[string]string{uses: "/actions/checkout"}
	if _, handled, err := j.try("ref=topic"); handled || err != nil {
		t.Fatalf("another branch: handled %v, error %v", handled, err)
	}
	j.wantGit(query, "none") // the action adds its own
}

func TestStepReportsWhyItWasNotStaged(t *testing.T) {
	j := newJob(t)
	must(t, WriteList(j.Job.Checkout, []Staged{{Checkout: jobspec.Checkout{Depth: 1, LFS: true}, SHA: j.sha("main"), Error: "no git-lfs"}}))
	if _, _, err := j.try("lfs=true"); err == nil || !strings.Contains(err.Error(), "no git-lfs") {
		t.Errorf("got %v", err)
	}
}

func TestPlan(t *testing.T) {
	j := newJob(t)
	j.asPullRequest("fork/api")
	for _, tt := range []struct{ uses, inputs, unknown, want string }{
		{"", "", "token path", "{false 1 false false false} false"},
		{"actions/checkout@v1", "", "", "{false 0 false false false} false"},
		{"", "repository=ACME/api submodules=recursive lfs=true fetch-depth=5", "", "{false 5 true true false} false"},
		{"", "submodules=true", "token", "{false 1 true false false} true"},
		{"", "", "fetch-depth", "{false 0 false false false} false"},
		{"", "", "ref", "{false 1 false false false} true"},
		{"", "repository=fork/api ref=topic", "", "{true 1 false false false} false"},
		{"", "ref=topic", "", "action"}, // the repository's own branch of that name
		{"", "repository=fork/api", "", "action"},
		{"", "repository=acme/web ref=" + j.sha("main"), "", "action"},
		{"", "ssh-key=k", "", "action"},
		{"", "github-server-url=https://other.test", "", "action"},
	} {
		got := "action"
		if p := Plan(cmp.Or(tt.uses, uses), with(tt.inputs), strings.Fields(tt.unknown), j.github); p.Stage != nil {
			got = fmt.Sprint(*p.Stage, p.MayNeedAction)
		}
		if got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

func TestOriginURL(t *testing.T) {
	github := expr.Strings(map[string]string{"repository": "acme/api", "server_url": "https://forge.test"})
	const usual = "https://forge.test/acme/api"
	for cloneURL, want := range map[string]string{
		usual + ".git": usual, "git@forge.test:acme/api.git": usual, "ssh://git@forge.test:2222/acme/api": usual, "": usual,
		"https://forge.test/git/api.git": "https://forge.test/git/api.git", "/srv/api": "/srv/api",
	} {
		if got := originURL(cloneURL, github); got != want {
			t.Errorf("%q: got %q, want %q", cloneURL, got, want)
		}
	}
}
