package node_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// reusePipeline has a job that always runs, a reusable job on each of two nodes, and one that checks their results.
const reusePipeline = `jobs:
  version:
    steps: [{command: 'echo "v=$(cat VERSION)" >> $NARWHAL_OUTPUT; cp VERSION notes'}]
    artifacts: {paths: [notes]}
  make:
    labels: {node: %s}
    reuse: {paths: [src]}
    secrets: [TOKEN]
    steps:
      - commands:
          - cp src/main app
          - echo "built=$NARWHAL_BUILD" >> $NARWHAL_OUTPUT
          - echo "# Built" >> $NARWHAL_SUMMARY
          - echo '<testsuite><testcase name="a"/></testsuite>' > report.xml
    artifacts: {paths: [app], expire_in: 1d, reports: {junit: report.xml}}
  pack:
    labels: {node: %s}
    needs: [make, version]
    clone: {skip: true}
    reuse: {paths: []}
    steps: [{command: 'echo "${needs.version.outputs.v}" | cat - app > package'}]
    artifacts: {paths: [package]}
  check:
    needs: [pack]
    steps: [{command: 'cat VERSION src/main | cmp - package'}]
`

type reuseFixture struct {
	c    *client.Client
	repo *localcluster.Repository
}

// build commits files and builds them. want lists the jobs that must be reused, with the builds that supply them.
func (fx *reuseFixture) build(t *testing.T, files map[string]string, want string) api.Build {
	t.Helper()
	sha, err := fx.repo.Commit("change", files)
	must(t, err)
	request := api.NewBuild{Repo: fx.repo.Name, CloneURL: fx.repo.URL(), SHA: sha, Ref: "refs/heads/main"}
	b, err := fx.c.CreateBuild(testnode.Context(t), request, client.NewKey())
	must(t, err)
	return fx.wantReused(t, b.ID, want)
}

func (fx *reuseFixture) wantReused(t *testing.T, id fsm.BuildID, want string) api.Build {
	t.Helper()
	b := waitBuild(t, fx.c, id)
	wantStatus(t, b, fsm.Passed)
	var got []string
	for _, j := range b.Jobs {
		if j.ReusedFrom != nil {
			got = append(got, fmt.Sprint(j.Name, "<", j.ReusedFrom.Build))
		}
	}
	if strings.Join(got, " ") != want {
		t.Fatalf("build %d reused %v, want %q", id, got, want)
	}
	return b
}

func (fx *reuseFixture) wantLog(t *testing.T, b api.Build, job, want string) {
	t.Helper()
	var log bytes.Buffer
	must(t, fx.c.ReadLog(testnode.Context(t), findJob(t, b, job).ID, 0, &log))
	if !strings.Contains(log.String(), want) {
		t.Errorf("the log of %s in build %d lacks %q:\n%s", job, b.ID, want, &log)
	}
}

func TestReuseResults(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	cluster := testnode.Start(t, 2, func(cfg *node.Config) { cfg.Cluster.HistoryWindow = 1 })
	repo, err := localcluster.NewRepository(filepath.Join(t.TempDir(), "repository"), "acme/api")
	must(t, err)
	fx := &reuseFixture{c: cluster.Client(t), repo: repo}
	must(t, fx.c.SetSecret(testnode.Context(t), "", "TOKEN", "first value"))
	pipeline := smallJobs + fmt.Sprintf(reusePipeline, cluster.Nodes[0].Config.Name, cluster.Nodes[1].Config.Name)
	first := fx.build(t, map[string]string{"narwhal.yml": pipeline, "VERSION": "1\n", "src/main": "a\n"}, "")
	archiveBuild(t, cluster, first.ID) // adds build 2

	b := fx.build(t, map[string]string{"README": "unrelated"}, "make<1 pack<1")
	j := findJob(t, b, "make")
	a := j.Attempts[0]
	if j.Outputs["built"] != "1" || !strings.Contains(j.Summary, "# Built") || a.Tests == nil || a.Tests.Passed != 1 {
		t.Errorf("outputs %v, summary %q, tests %+v", j.Outputs, j.Summary, a.Tests)
	}
	if old := findJob(t, first, "make").Attempts[0].Artifacts; !a.Artifacts.ExpireAt.After(old.ExpireAt) ||
		len(a.Artifacts.Archive.Holders) != 2 {
		t.Errorf("artifacts %+v, want two holders and a later expiry than %+v", a.Artifacts, old)
	}
	download, err := fx.c.Artifact(testnode.Context(t), j.ID, 0, "app")
	must(t, err)
	if app, err := io.ReadAll(download); err != nil || string(app) != "a\n" {
		t.Errorf("the artifact is %q: %v", app, err)
	}
	must(t, download.Close())
	fx.wantLog(t, b, "make", "reused the result of job 1.2")
	wantPageText(t, cluster.Nodes[0], "/jobs/3.2/log", `reused from <a href="/jobs/1.2/log">job 1.2</a>`)

	retry, err := fx.c.RetryBuild(testnode.Context(t), b.ID, client.NewKey())
	must(t, err)
	fx.wantLog(t, fx.wantReused(t, retry.ID, ""), "make", "a retry never reuses")

	b = fx.build(t, map[string]string{"VERSION": "2\n"}, "make<4")
	fx.wantLog(t, b, "pack", "artifacts, variables")
	b = fx.build(t, map[string]string{"src/main": "b\n"}, "")
	fx.wantLog(t, b, "make", "inputs that differ from job 4.2: files")

	must(t, fx.c.SetSecret(testnode.Context(t), "", "TOKEN", "second value"))
	b = fx.build(t, map[string]string{"README": "changed"}, "pack<6") // make runs, and writes the same file
	fx.wantLog(t, b, "make", "inputs that differ from job 6.2: secrets")

	err = fx.c.ClearRepo(testnode.Context(t), "acme/api", api.RepoClear{})
	if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != api.CodeInvalid {
		t.Errorf("clearing nothing: %v", err)
	}
	must(t, fx.c.ClearRepo(testnode.Context(t), "acme/api", api.RepoClear{Results: true}))
	fx.build(t, map[string]string{"README": "changed again"}, "")

	misspelled := strings.Replace(pipeline, "paths: [src]", "paths: [VERSION, scr]", 1)
	fx.build(t, map[string]string{"narwhal.yml": misspelled}, "pack<8")
	fx.wantLog(t, fx.build(t, map[string]string{"src/main": "c\n"}, ""), "make", `no file in the commit matches ["scr"]`)
}
