package nativecheckout

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/keptcheckout"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// gitEnv makes git independent of the host.
var gitEnv = []string{
	"PATH=" + os.Getenv("PATH"), "LC_ALL=C", "GIT_CONFIG_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0",
	"GIT_AUTHOR_NAME=t", "GIT_AUTHOR_EMAIL=t@example.com", "GIT_COMMITTER_NAME=t", "GIT_COMMITTER_EMAIL=t@example.com",
}

func runProgram(ctx context.Context, dir string, env []string, program string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	cmd.Env = env
	cmd.Stderr = &stderr

	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %q: %w: %s%s", program, args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

const lfsContent = "large"

var lfsID = fmt.Sprintf("%x", sha256.Sum256([]byte(lfsContent)))

// commitFunction defines `commit NAME [FILE]` for the scripts of tests.
const commitFunction = `commit() { mkdir -p $(dirname ${2:-$1}); echo $1 >${2:-$1}; git add ${2:-$1}; git commit -qm $1; }
`

// history creates acme/api, with the commits one, two and three on main. Pull request 7 is from its branch topic, and 8
// from that of fork/api. All have one date, because git describe chooses by date between tags at the same distance.
const history = `export GIT_AUTHOR_DATE=2020-01-01T00:00:00Z GIT_COMMITTER_DATE=2020-01-01T00:00:00Z
git init -qb main acme/api; cd acme/api
commit one a/one; git tag -am v1 v1
commit two b/two; git tag v2; git branch main-old; git branch topic
commit three; git tag -am v3 v3
git checkout -q topic; commit four; git tag v4
git clone -q . ../../fork/api; (cd ../../fork/api; git reset -q --hard v2; commit forked; git tag of-fork)
git update-ref refs/pull/7/head topic; git fetch -q --no-tags ../../fork/api topic:refs/pull/8/head
for n in 7 8; do
	git checkout -q --detach main; git merge -q --no-ff -m merge-$n refs/pull/$n/head; git update-ref refs/pull/$n/merge HEAD
done
git checkout -q main; git config receive.denyCurrentBranch updateInstead; git config uploadpack.allowFilter true
`

// submoduleHistory adds a commit to main, with a submodule that has another one, and with an LFS file.
var submoduleHistory = `link() {
	printf '[submodule "%s"]\n\tpath = %s\n\turl = ../%s\n' $1 $1 $1 >.gitmodules
	mkdir $1; git add .gitmodules; git update-index --add --cacheinfo 160000,$(git -C ../$1 rev-parse HEAD),$1
}
git init -qb main ../inner; (cd ../inner; commit inner)
git init -qb trunk ../lib; (cd ../lib; commit lib-one; git branch side; link inner; commit lib-two; git tag lib-v2)
link lib; (cd ../lib; commit lib-three)
echo '*.bin filter=lfs -text' >.gitattributes
printf 'version https://git-lfs.github.com/spec/v1\noid sha256:` + lfsID + `\nsize 5\n' >x.bin
git add .gitattributes x.bin; commit linked
`

// historyDir has the result of history. Each job copies it.
var historyDir string

func TestMain(m *testing.M) {
	var err error
	if historyDir, err = os.MkdirTemp("", "history"); err == nil {
		defer os.RemoveAll(historyDir)
		_, err = runProgram(context.Background(), historyDir, gitEnv, "sh", "-ec", commitFunction+history)
	}
	if err != nil {
		panic(err)
	}
	m.Run()
}

const token = "secret"

// job is a job with its forge and its node.
type job struct {
	*testing.T
	Mover

	root, workspace string
	server          *httptest.Server
	private         bool // the forge requires the token
	mirrors         *checkout.Mirrors
	kept            keptcheckout.Dir // of the node
	env             []string
	uses            string

	github  expr.Value
	commit  fsm.Commit // of the build
	started bool
	masked  []string
}

// newJob returns a job for a push of main.
func newJob(t *testing.T) *job {
	j := &job{T: t, root: t.TempDir(), workspace: t.TempDir(), uses: "actions/checkout@v4"}
	j.server = httptest.NewServer(http.HandlerFunc(j.serve))
	t.Cleanup(j.server.Close)

	j.env = append(slices.Clone(gitEnv), "HOME="+t.TempDir(), "SERVER="+j.server.URL, "REMOTE="+j.root+"/acme/api")
	must(t, os.CopyFS(j.root, os.DirFS(historyDir)))

	var err error
	j.mirrors, err = checkout.Open(checkout.Config{
		Dir: t.TempDir(), Protocols: []string{"http"}, Env: gitEnv[:1],
		Credentials: func(string) (user, secret string, ok bool) { return "x-access-token", token, true },
	}, slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(func() { must(t, j.mirrors.Close()) })

	j.Mover = Mover{
		Job:  &steps.Job{Checkout: t.TempDir(), Temp: t.TempDir()},
		Mask: func(value string) { j.masked = append(j.masked, value) },
		Git: func(ctx context.Context, dir string, env []string, args ...string) (string, error) {
			return runProgram(ctx, dir, env, "git", args...)
		},
	}
	j.setEvent("push")
	return j
}

// serve is the forge. Like GitHub, it rejects a wrong or a second token also for a public repository.
func (j *job) serve(w http.ResponseWriter, r *http.Request) {
	logins := r.Header.Values("Authorization")
	isValid := len(logins) == 1 && (strings.HasSuffix(logins[0], " "+Login(token)) || logins[0] == "token "+token)
	if !isValid && (j.private || len(logins) > 0) {
		w.Header().Set("WWW-Authenticate", "Basic")
		w.WriteHeader(http.StatusUnauthorized)
		return
	}

	switch path := r.URL.Path; {
	case strings.HasPrefix(path, "/api/"):
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"default_branch": "topic"}`)
	case strings.HasSuffix(path, "/objects/batch"):
		w.Header().Set("Content-Type", "application/vnd.git-lfs+json")
		fmt.Fprintf(w, `{"objects": [{"oid": %q, "size": 5, "actions": {"download": {"href": "%s/lfs"}}}]}`, lfsID, j.server.URL)
	case path == "/lfs":
		_, _ = io.WriteString(w, lfsContent)
	default:
		program, _ := exec.LookPath("git")
		r.URL.Path = strings.Replace(path, ".git/", "/", 1)
		env := append([]string{"GIT_PROJECT_ROOT=" + j.root, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=t"}, gitEnv...)
		(&cgi.Handler{Path: program, Args: []string{"http-backend"}, Env: env, Stderr: io.Discard}).ServeHTTP(w, r)
	}
}

// sh runs a script.
func (j *job) sh(dir, script string) string {
	j.Helper()
	out, err := runProgram(j.Context(), dir, j.env, "sh", "-ec", commitFunction+script)
	must(j, err)
	return out
}

// onRemote runs a script in the forge's repository.
func (j *job) onRemote(script string) string { return j.sh(j.root+"/acme/api", script) }

func (j *job) sha(rev string) string { return j.onRemote("git rev-parse " + rev + "^{commit}") }

// setEvent makes the job one of a "push" of main, a "tag", a "pull" request, or one from a "fork".
func (j *job) setEvent(kind string) {
	ref := map[string]string{
		"push": "refs/heads/main", "tag": "refs/tags/v3", "pull": "refs/pull/7/merge", "fork": "refs/pull/8/merge",
	}[kind]
	j.github = expr.Strings(map[string]string{
		"repository": "acme/api", "server_url": j.server.URL, "workspace": j.workspace, "token": token,
		"ref": ref, "sha": j.sha(ref), "event_name": "push",
	})

	own := strings.Replace(ref, "/merge", "/head", 1)
	j.commit = fsm.Commit{Repo: "acme/api", CloneURL: j.server.URL + "/acme/api.git", Ref: own, SHA: j.sha(own)}
	if own == ref {
		return
	}

	event, err := expr.ParseJSON(fmt.Appendf(nil, `{"pull_request": {"number": %s, "head": {"sha": %q, "repo": {"full_name": %q}}}}`,
		strings.Split(ref, "/")[2], j.commit.SHA, map[string]string{"pull": "acme/api", "fork": "fork/api"}[kind]))
	must(j, err)
	j.github = j.github.With("event", event).With("head_ref", expr.Str("topic")).With("event_name", expr.Str("pull_request"))
}

// with parses inputs such as "ref=main path=x". SHA stands for the build's commit.
func (j *job) with(text string) expr.Value {
	inputs := expr.Map()
	for field := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(field, "=")
		inputs = inputs.With(name, expr.Str(strings.Replace(value, "SHA", j.commit.SHA, 1)))
	}
	return inputs
}

// stage stages the checkouts for the inputs of each step, as the node does. Those after "late:" are unknown to the plan.
func (j *job) stage(steps ...string) {
	var list []Staged
	for _, inputs := range steps {
		known, late, _ := strings.Cut(inputs, "late:")
		var unknown []string
		for name := range j.with(late).Fields() {
			unknown = append(unknown, name)
		}

		for _, want := range Plan(j.uses, j.with(known), unknown, j.github).Stage {
			s, c := Staged{Checkout: want, Dir: strconv.Itoa(len(list)), URL: j.commit.CloneURL}, j.commit
			if !want.Head {
				c.SHA = j.github.Get("sha").String()
			}
			if rule := j.Job.OwnRef; want.OwnRef && rule.Fixed && len(rule.Commits) > 0 {
				c.SHA = rule.Commits[len(rule.Commits)-1]
			}

			ctx := checkout.WithScope(keptcheckout.With(j.Context(), j.kept), checkout.Scope{Depth: want.Depth})
			must(j, j.mirrors.EnsureFor(ctx, c, 1))
			must(j, j.mirrors.Refresh(ctx, c, 1))
			err := s.Create(j.Job.Checkout, c.SHA, j.Job.OwnRef, func(want jobspec.Checkout, dir string) (sha, ref string, err error) {
				got, err := j.mirrors.Stage(ctx, c, want, dir, func(err error) { j.Error(err) })
				return got.SHA, got.Ref, err
			})
			if err != nil {
				s.Error = err.Error()
			}
			list = append(list, s)
		}
	}
	must(j, WriteList(j.Job.Checkout, list))
}

// try runs a step.
func (j *job) try(inputs string) (*steps.NativeStep, bool, error) {
	step := &steps.NativeStep{
		Uses: j.uses, Inputs: j.with(strings.Replace(inputs, "late:", "", 1)), GitHub: j.github, Env: j.env, First: !j.started,
		Printf: j.Logf, Outputs: map[string]string{},
	}
	j.started = true
	j.Job.CloneURL = j.commit.CloneURL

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

// want compares the words that a script prints in the workspace.
func (j *job) want(script, want string) {
	j.Helper()
	if got := strings.Join(strings.Fields(j.sh(j.workspace, script)), " "); got != want {
		j.Errorf("%s: got %q, want %q", script, got, want)
	}
}

// tryAction is try for the real action, whose files are in dir.
func (j *job) tryAction(dir, inputs string) (*steps.NativeStep, error) {
	files := j.TempDir()
	event, err := json.Marshal(expr.Map().Merge(j.github.Get("event")))
	must(j, err)
	for name, text := range map[string][]byte{"event": event, "output": nil, "state": nil} {
		must(j, os.WriteFile(filepath.Join(files, name), text, 0o600))
	}

	env := append(slices.Clone(j.env), "RUNNER_TEMP="+j.Job.Temp, "GITHUB_API_URL="+j.server.URL+"/api/v3",
		"GITHUB_EVENT_PATH="+files+"/event", "GITHUB_OUTPUT="+files+"/output", "GITHUB_STATE="+files+"/state",
		"INPUT_TOKEN="+token, "INPUT_PERSIST-CREDENTIALS=true")
	for _, name := range []string{"repository", "server_url", "workspace", "ref", "sha", "event_name"} {
		env = append(env, "GITHUB_"+strings.ToUpper(name)+"="+j.github.Get(name).String())
	}
	for name, value := range j.with(strings.Replace(inputs, "late:", "", 1)).Fields() {
		env = append(env, "INPUT_"+strings.ToUpper(name)+"="+value.String())
	}

	node := func(ctx context.Context) error {
		for name, value := range j.readValues(files + "/state") {
			env = append(env, "STATE_"+name+"="+value)
		}
		_, err := runProgram(ctx, j.workspace, env, "node", filepath.Join(dir, "dist", "index.js"))
		return err
	}
	err = node(j.Context())
	return &steps.NativeStep{Outputs: j.readValues(files + "/output"), Post: node}, err
}

// readValues reads the one-line values of GITHUB_OUTPUT or GITHUB_STATE.
func (j *job) readValues(path string) map[string]string {
	data, err := os.ReadFile(path)
	must(j, err)

	values, lines := map[string]string{}, strings.Split(string(data), "\n")
	for i, line := range lines {
		if name, _, ok := strings.Cut(line, "<<"); ok {
			values[name] = lines[i+1]
		}
	}
	return values
}
