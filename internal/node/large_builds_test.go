package node_test

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

func wantPageText(t *testing.T, n *testnode.Node, path, want string) {
	t.Helper()
	if status, text := getText(t, n, path); status != http.StatusOK || !strings.Contains(text, want) {
		t.Errorf("%s: status %d, want %q in:\n%s", path, status, want, text)
	}
}

func TestNamedArtifacts(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	cluster := testnode.Start(t, 1, func(cfg *node.Config) { cfg.Cluster.HistoryWindow = 1 })
	c := cluster.Client(t)
	b := runBuild(t, c, smallJobs+`
jobs:
  make:
    steps: [{command: "mkdir dist log; echo app > dist/app; echo log > log/make; echo core > core"}]
    artifacts:
      - {name: dist, paths: [dist/], expire_in: 1d}
      - {name: logs, paths: [log/], when: always, expire_in: 30d}
      - {name: dump, paths: [core], when: on_failure}
  skipped: {when: {event: tag}, steps: [{command: "false"}]}
  all: {needs: [make, {job: skipped, optional: true}], steps: [{command: "cat dist/app log/make; test ! -e core"}]}
  one: {needs: [{job: make, artifacts: [dist, dump]}], steps: [{command: "cat dist/app; test ! -e log"}]}
  none: {needs: [{job: make, artifacts: false}], steps: [{command: "test ! -e dist"}]}
  unsaved: {needs: [{job: make, artifacts: [dump]}], steps: [{command: "test ! -e dist"}]}
`)
	wantStatus(t, b, fsm.Passed)
	if j := findJob(t, b, "all"); j.Status != fsm.Passed {
		t.Errorf("the job with a skipped optional dependency is %s", j.Status)
	}
	archiveBuild(t, cluster, b.ID)
	job := findJob(t, b, "make")
	list, err := c.NamedArtifact(testnode.Context(t), job.ID, 0, "logs")
	must(t, err)
	named := []fsm.NamedArtifact{{Name: "dist", Files: 1, Bytes: 4}, {Name: "logs", Files: 1, Bytes: 4}}
	if !slices.Equal(list.Artifacts.Named, named) || len(list.Files) != 1 || list.Files[0].Path != "log/make" {
		t.Errorf("names %+v, files %+v", list.Artifacts.Named, list.Files)
	}
	if days := list.Artifacts.ExpireAt.Sub(job.StartedAt).Hours() / 24; days < 29 || days > 31 {
		t.Errorf("the archive is kept for %.1f days, want the longest expire_in", days)
	}
	download, err := c.NamedArchive(testnode.Context(t), job.ID, 0, "dist")
	must(t, err)
	sum, err := archive.List(testnode.Context(t), download, archive.Limits{})
	must(t, errors.Join(err, download.Close()))
	if sum.Files != 1 || sum.Entries[len(sum.Entries)-1].Path != "dist/app" {
		t.Errorf("downloaded %v", sum.Entries)
	}
	_, err = c.NamedArtifact(testnode.Context(t), job.ID, 0, "dump")
	if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != api.CodeNotFound {
		t.Errorf("an artifact that was not saved: %v", err)
	}
	wantPageText(t, cluster.Nodes[0], "/builds/1?tab=overview", `/jobs/1.1/artifacts?name=logs`)
	wantPageText(t, cluster.Nodes[0], "/jobs/1.1/artifacts?name=logs", `/artifacts/archive?name=dist`)
}

func TestTriggerWaitsAcrossARestart(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	cluster := testnode.Start(t, 1, nil)
	c, ctx := cluster.Client(t), testnode.Context(t)
	target, err := localcluster.NewRepository(filepath.Join(t.TempDir(), "deploy"), "acme/deploy")
	must(t, err)
	commit(t, target, smallJobs+"inputs: {version: }\nwhen: manual\nsteps: [{command: 'test $INPUT_VERSION = 1'}]")
	_, err = c.AddRepo(ctx, api.NewRepo{Name: target.Name, CloneURL: target.URL()})
	must(t, err)
	must(t, c.SetSetting(ctx, target.Name, fsm.AllowTriggersSetting, "acme/*"))
	source, err := localcluster.NewRepository(filepath.Join(t.TempDir(), "api"), "acme/api")
	must(t, err)
	sha := commit(t, source, `
jobs:
  deploy: {trigger: {repo: acme/deploy, inputs: {version: "${NARWHAL_BUILD}"}, wait: true}}
  ref: {allow_failure: true, trigger: {repo: acme/deploy, ref: nope}}
  input: {allow_failure: true, trigger: {repo: acme/deploy, inputs: {nope: x}}}
  repo: {allow_failure: true, trigger: {repo: acme/nope}}
`)
	_, err = c.AddRepo(ctx, api.NewRepo{Name: source.Name, CloneURL: source.URL()}) // this protects main
	must(t, err)
	_, err = c.CreateBuild(ctx, api.NewBuild{Repo: source.Name, CloneURL: source.URL(), Ref: "refs/heads/main", SHA: sha}, "key")
	must(t, err)
	held := fsm.JobID{Build: 2, Seq: 1}
	testnode.Await(t, "the downstream job to be held", func(ctx context.Context) (bool, error) {
		j, err := c.Job(ctx, held)
		return err == nil && j.Status == fsm.Held, nil
	})
	cluster.Stop(t)
	cluster.Restart(t)
	c, ctx = cluster.Client(t), testnode.Context(t)
	why, err := c.Why(ctx, fsm.JobID{Build: 1, Seq: 1})
	if err != nil || len(why.Reasons) != 1 || why.Reasons[0].Code != fsm.ReasonDownstream {
		t.Errorf("why: %v, %v", why, err)
	}
	wantPageText(t, cluster.Nodes[0], "/builds/1?tab=overview", `href="/builds/2"`)
	wantPageText(t, cluster.Nodes[0], "/builds/2", `href="/jobs/1.1/log"`)
	wantPageText(t, cluster.Nodes[0], "/jobs/1.1/log", `href="/builds/2"`)
	_, err = c.Approve(ctx, held)
	must(t, err)
	b := waitBuild(t, c, 1)
	wantStatus(t, b, fsm.Passed)
	for name, cause := range map[string]fsm.Cause{"deploy": "", "ref": fsm.CauseConfig, "input": fsm.CauseConfig, "repo": fsm.CauseDenied} {
		if j := findJob(t, b, name); j.Cause != cause || len(j.Attempts) > 0 {
			t.Errorf("want job %s to have the cause %q and no attempt in %s", name, cause, describe(b))
		}
	}
	downstream := waitBuild(t, c, 2)
	if ids := buildIDs(t, c); len(ids) != 2 || downstream.Event != fsm.EventManual || downstream.Verification != fsm.Verified {
		t.Errorf("builds %v; the second is %s and %s", ids, downstream.Event, downstream.Verification)
	}
}
