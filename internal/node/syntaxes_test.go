package node_test

// This file runs the scenarios of syntaxes_table_test.go.

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
	"github.com/codepr/narwhal/pipeline"
)

// syntax is a way to write a job: in narwhal.yml with "command" or "run", or in a workflow.
type syntax int

const (
	asCommand syntax = iota
	asRun
	asWorkflow
)

func (s syntax) String() string { return [...]string{"command", "run", "workflow"}[s] }

// spellings has the words of a scenario that each syntax writes in its own way.
var spellings = map[string][3]string{
	"steps:":   {"steps:", "steps:", "runs-on: ubuntu-latest, steps:"},
	"SCRIPT":   {"command", "run", "run"},
	"$OUTPUT":  {"$NARWHAL_OUTPUT", "$GITHUB_OUTPUT", "$GITHUB_OUTPUT"},
	"ALWAYS":   {"when: always", "when: always", "if: always()"},
	"TIMEOUT":  {"timeout: 3s", "timeout: 3s", "timeout-minutes: 0.05"},
	"MAY_FAIL": {"allow_failure: true", "allow_failure: true", "continue-on-error: true"},
	"MATRIX":   {"matrix: {n: [1, 2]}", "matrix: {n: [1, 2]}", "strategy: {matrix: {n: [1, 2]}}"},
	"FAIL_FAST": {
		"fail_fast: true, matrix: {n: [1, 2]}", "fail_fast: true, matrix: {n: [1, 2]}", "strategy: {matrix: {n: [1, 2]}}",
	},
}

// hiddenValue is the value of the secret KEY. No log may contain it.
const hiddenValue = "hidden-42"

// syntaxScenario is one build. In its scripts, "mark WORD" records a word, and $DIR is a directory that all jobs share.
type syntaxScenario struct {
	name   string
	jobs   string
	beside string             // jobs in the other kind of file
	user   func(*syntaxBuild) // what a user does while the build runs
	want   string             // the build's status, the sorted marks, and the lines of the logs that start with "log="
	except []syntaxDifference
}

// syntaxDifference is another result in one syntax. Its reason is either GitHub's behavior or a released one.
type syntaxDifference struct {
	in               syntax
	want             string
	github, released string
}

// TestSyntaxesFollowTheSameRules runs each scenario with real steps, in each syntax.
func TestSyntaxesFollowTheSameRules(t *testing.T) {
	needs.Time(t)
	n := testnode.Start(t, 1, func(cfg *node.Config) {
		cfg.Worker.Resources = pipeline.Resources{CPU: 64000, Memory: 256 << 30} // no job waits for room
	}).Nodes[0]
	admin := n.Client(t)
	testnode.Await(t, "the state version to allow settings", func(ctx context.Context) (bool, error) {
		err := admin.SetSetting(ctx, "", "workflows", "true")
		return err == nil, err
	})
	user := deployLab{t: t, node: n, admin: admin}.developer("approver")

	// The scenarios mostly wait, so more run at once than t.Parallel would allow.
	var running errgroup.Group
	running.SetLimit(6)
	for i, scenario := range slices.Concat(stepScenarios, jobScenarios) {
		running.Go(func() error {
			t.Run(scenario.name, func(t *testing.T) { scenario.run(t, fmt.Sprint("acme/", i), admin, user) })
			return nil
		})
	}
	must(t, running.Wait())
}

// run builds the scenario in a repository for each syntax. Their names start with prefix.
func (sc syntaxScenario) run(t *testing.T, prefix string, admin, user *client.Client) {
	var builds []*syntaxBuild
	for _, s := range []syntax{asCommand, asRun, asWorkflow} {
		b := &syntaxBuild{t: t, admin: admin, user: user, syntax: s, dir: t.TempDir()}
		b.start(prefix+"-"+s.String(), sc)
		builds = append(builds, b)
	}

	if sc.user != nil {
		for _, b := range builds {
			sc.user(b)
		}
	}

	for _, b := range builds {
		b.check(sc.wantIn(t, b.syntax))
	}
}

func (sc syntaxScenario) wantIn(t *testing.T, s syntax) string {
	for _, d := range sc.except {
		if d.github+d.released == "" || d.want == sc.want {
			t.Fatalf("the difference of %s needs a reason and another result", d.in)
		}
		if d.in == s {
			return d.want
		}
	}
	return sc.want
}

// syntaxBuild is a scenario in one syntax.
type syntaxBuild struct {
	t           *testing.T
	admin, user *client.Client
	syntax      syntax
	dir         string
	id          fsm.BuildID
}

func (b *syntaxBuild) start(name string, sc syntaxScenario) {
	t, ctx := b.t, testnode.Context(b.t)
	files := make(map[string]string)
	b.addFile(files, b.syntax, sc.jobs)
	if sc.beside != "" {
		b.addFile(files, [...]syntax{asWorkflow, asWorkflow, asCommand}[b.syntax], sc.beside)
	}

	repo, err := localcluster.NewRepository(filepath.Join(b.dir, "repository"), name)
	must(t, err)
	_, err = repo.Commit(sc.name, files)
	must(t, err)

	_, err = b.admin.AddRepo(ctx, api.NewRepo{Name: name, CloneURL: repo.URL()})
	must(t, err)
	must(t, b.admin.SetSecret(ctx, name, "KEY", hiddenValue))
	_, err = b.admin.SetEnvironment(ctx, name, "production", api.EnvironmentChange{Approvers: []string{"approver"}})
	must(t, err)

	build, err := b.admin.CreateBuild(ctx, api.NewBuild{Repo: name, Event: fsm.EventPush}, client.NewKey())
	must(t, err)
	b.id = build.ID
}

func (b *syntaxBuild) addFile(files map[string]string, s syntax, jobs string) {
	pairs := []string{"\n", "\n  ", "mark ", "echo >>" + b.dir + "/marks ", "$DIR", b.dir}
	for word, all := range spellings {
		pairs = append(pairs, word, all[s])
	}

	text := "jobs:" + strings.NewReplacer(pairs...).Replace(jobs)
	if s == asWorkflow {
		files[".github/workflows/ci.yml"] = "on: push\n" + text
	} else {
		files["narwhal.yml"] = text
	}
}

func (b *syntaxBuild) marks() []string {
	data, _ := os.ReadFile(filepath.Join(b.dir, "marks")) // it does not exist before the first mark
	return slices.Sorted(strings.FieldsSeq(string(data)))
}

// awaitFirstJob waits until the first job is held or has left a mark.
func (b *syntaxBuild) awaitFirstJob() fsm.JobID {
	id := fsm.JobID{Build: b.id, Seq: 1}
	testnode.Await(b.t, "the first job", func(ctx context.Context) (bool, error) {
		build, err := b.user.Build(ctx, b.id)
		if build.Status.Terminal() {
			b.t.Fatalf("%s: %s", b.syntax, describe(build))
		}
		held := slices.ContainsFunc(build.Jobs, func(j api.Job) bool { return j.ID == id && j.Status == fsm.Held })
		return held || len(b.marks()) > 0, err
	})
	return id
}

func (b *syntaxBuild) cancel() {
	_, err := b.admin.CancelBuild(testnode.Context(b.t), b.awaitFirstJob().Build)
	must(b.t, err)
}

func (b *syntaxBuild) cancelFirstJob() {
	_, err := b.admin.CancelJob(testnode.Context(b.t), b.awaitFirstJob())
	must(b.t, err)
}

func (b *syntaxBuild) rejectFirstJob() {
	_, err := b.user.Reject(testnode.Context(b.t), b.awaitFirstJob())
	must(b.t, err)
}

func (b *syntaxBuild) check(want string) {
	build := waitBuild(b.t, b.admin, b.id)
	var logs bytes.Buffer
	for _, j := range build.Jobs {
		if j.Status == fsm.Passed || j.Status == fsm.Failed {
			must(b.t, b.admin.ReadLog(testnode.Context(b.t), j.ID, 0, &logs))
		}
	}

	got := slices.Insert(b.marks(), 0, string(build.Status)+":")
	for line := range strings.Lines(logs.String()) {
		if strings.HasPrefix(line, "log=") || strings.Contains(line, hiddenValue) {
			got = append(got, strings.TrimSpace(line))
		}
	}
	if text := strings.Join(got, " "); text != want {
		b.t.Errorf("%s: got %q, want %q\n%s\n%s", b.syntax, text, want, describe(build), &logs)
	}
}
