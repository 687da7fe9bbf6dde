package node_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// deployLab is a node with the added repository acme/api.
type deployLab struct {
	t     *testing.T
	node  *testnode.Node
	admin *client.Client
	repo  *localcluster.Repository
}

func newDeployLab(t *testing.T, pipeline string) (l deployLab, head string) {
	l = deployLab{t: t, node: testnode.Start(t, 1, nil).Nodes[0]}
	var err error
	l.repo, err = localcluster.NewRepository(filepath.Join(t.TempDir(), "acme/api"), "acme/api")
	must(t, err)
	head, l.admin = commit(t, l.repo, smallJobs+pipeline), l.node.Client(t)
	_, err = l.admin.AddRepo(testnode.Context(t), api.NewRepo{Name: "acme/api", CloneURL: l.repo.URL()})
	must(t, err)
	return l, head
}

// ctx returns the context for one request.
func (l deployLab) ctx() context.Context { return testnode.Context(l.t) }

func (l deployLab) git(args ...string) string {
	l.t.Helper()
	out, err := l.repo.Git(args...)
	must(l.t, err)
	return out
}

// commitOn adds an empty commit to a branch, which it creates if necessary.
func (l deployLab) commitOn(branch string) string {
	l.t.Helper()
	if _, err := l.repo.Git("switch", branch); err != nil {
		l.git("switch", "-c", branch)
	}
	l.git("commit", "--allow-empty", "-m", "change on "+branch)
	sha := l.git("rev-parse", "HEAD")
	l.git("switch", "main")
	return sha
}

func (l deployLab) developer(name string) *client.Client {
	l.t.Helper()
	token, err := l.admin.CreateToken(l.ctx(), api.NewToken{Name: name, Role: "developer"}, client.NewKey())
	must(l.t, err)
	c, err := client.New(client.Config{Addrs: []string{l.node.API}, Token: token.Secret})
	must(l.t, err)
	return c
}

// report sends POST /commit and returns the ID of the build.
func (l deployLab) report(event fsm.Event, ref, sha string) fsm.BuildID {
	l.t.Helper()
	body, err := json.Marshal(map[string]string{
		"repo": "acme/api", "clone_url": l.repo.URL(), "commit": sha, "ref": ref, "event": string(event),
	})
	must(l.t, err)
	req, err := http.NewRequestWithContext(l.ctx(), http.MethodPost, l.node.API+"/commit", bytes.NewReader(body))
	must(l.t, err)
	req.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + l.node.Token}}
	resp, err := http.DefaultClient.Do(req)
	must(l.t, err)
	defer resp.Body.Close()
	var result struct {
		Build  fsm.BuildID
		Detail string
	}
	must(l.t, json.NewDecoder(resp.Body).Decode(&result))
	if result.Build == 0 {
		l.t.Fatalf("no build: %s: %s", resp.Status, result.Detail)
	}
	return result.Build
}

// want waits for a build. It must pass if refusal is empty, and otherwise be denied with that text.
func (l deployLab) want(id fsm.BuildID, refusal string) api.Build {
	l.t.Helper()
	b := waitBuild(l.t, l.admin, id)
	denied := b.Cause == fsm.CauseDenied && strings.Contains(b.Reason, refusal)
	if refusal == "" && b.Status != fsm.Passed || refusal != "" && !denied {
		l.t.Errorf("want the refusal %q, got %s", refusal, describe(b))
	}
	return b
}

func wantForbidden(t *testing.T, err error, text string) {
	t.Helper()
	if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != api.CodeForbidden || !strings.Contains(p.Detail, text) {
		t.Errorf("got %v, want a refusal with %q", err, text)
	}
}

func TestRestrictedSecret(t *testing.T) {
	t.Parallel()
	l, first := newDeployLab(t, `
jobs:
  publish: {secrets: [KEY], steps: [{command: 'test "$KEY" = the-second-value'}]}
  test:
    steps:
      - command: 'true'
      - {when: {branch: never}, secrets: [KEY], command: 'false'}
`)
	key := client.SecretKey{Repo: "acme/api", Name: "KEY"}
	restrict := func(refs []string, events ...fsm.Event) {
		t.Helper()
		must(t, l.admin.RestrictSecret(l.ctx(), key, api.RestrictionChange{Refs: refs, Events: append([]fsm.Event{}, events...)}))
	}
	must(t, l.admin.SetSecret(l.ctx(), "acme/api", "KEY", "the-first-value"))
	restrict([]string{"main", "v*"}, fsm.EventPush, fsm.EventTag)
	must(t, l.admin.SetSecret(l.ctx(), "acme/api", "KEY", "the-second-value"))
	const main = "refs/heads/main"
	l.want(l.report(fsm.EventPush, main, first), "")

	topic := l.commitOn("topic")
	b := l.want(l.report(fsm.EventPush, "refs/heads/topic", topic), "this build is of refs/heads/topic")
	if j := findJob(t, b, "test"); j.Status != fsm.Passed {
		t.Errorf("a skipped step's secret stopped its job: %s", describe(b))
	}
	l.want(l.report(fsm.EventPush, main, topic), "is not on refs/heads/main")

	l.git("tag", "-a", "-m", "release", "v1", topic)
	l.want(l.report(fsm.EventTag, "refs/tags/v1", topic), "")
	l.want(l.report(fsm.EventTag, "refs/tags/v1", first), "is not on refs/tags/v1")

	l.git("merge", "--no-ff", "-m", "merge", "topic")
	l.want(l.report(fsm.EventManual, main, l.git("rev-parse", "main")), "event is manual")
	restrict([]string{"main"})
	l.want(l.report(fsm.EventManual, main, first), "")
	l.want(l.report(fsm.EventManual, main, topic), "is not on refs/heads/main") // merged, but main never pointed to it

	restrict([]string{}, fsm.EventPullRequest)
	l.git("update-ref", "refs/pull/1/head", l.commitOn("own"))
	l.git("update-ref", "refs/pull/2/head", l.commitOn("fork"))
	l.git("branch", "-D", "fork")
	l.want(l.report(fsm.EventPullRequest, "refs/pull/1/head", l.git("rev-parse", "refs/pull/1/head")), "")
	b = waitBuild(t, l.admin, l.report(fsm.EventPullRequest, "refs/pull/2/head", l.git("rev-parse", "refs/pull/2/head")))
	if b.Trust != fsm.TrustFork || findJob(t, b, "publish").Status != fsm.Failed {
		t.Errorf("a commit on no branch has the level %s, want a fork's build without the secret: %s", b.Trust, describe(b))
	}
}

func TestEnvironmentDeployment(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	l, head := newDeployLab(t, `
secrets: [KEY]
jobs:
  test: {steps: [{command: 'test "$KEY" = of-the-repository'}]}
  deploy:
    needs: [test]
    environment: {name: production, url: "https://acme.test/${NARWHAL_BRANCH}"}
    steps: [{command: 'test "$KEY $NARWHAL_ENVIRONMENT" = "of-the-environment production"'}]
`)
	release, bob := l.developer("release"), l.developer("bob")
	_, err := l.admin.SetEnvironment(l.ctx(), "acme/api", "production", api.EnvironmentChange{Approvers: []string{"release"}})
	must(t, err)
	must(t, l.admin.SetSecret(l.ctx(), "acme/api", "KEY", "of-the-repository"))
	must(t, l.admin.StoreSecret(l.ctx(), client.SecretKey{Repo: "acme/api", Environment: "production", Name: "KEY"},
		api.SecretChange{Value: "of-the-environment"}))
	l.want(l.report(fsm.EventPush, "refs/heads/topic", l.commitOn("topic")), "environment production is restricted")

	_, err = l.admin.RenameRepo(l.ctx(), "acme/api", "acme/core") // encrypts the environment's secret for the new name
	must(t, err)
	b, err := bob.CreateBuild(l.ctx(), api.NewBuild{Repo: "acme/core"}, client.NewKey())
	must(t, err)
	deploy := fsm.JobID{Build: b.ID, Seq: 2}
	testnode.Await(t, "the job to be held", func(ctx context.Context) (bool, error) {
		j, err := bob.Job(ctx, deploy)
		return j.Status == fsm.Held, err
	})
	for _, c := range []*client.Client{bob, l.admin} {
		_, err = c.Approve(l.ctx(), deploy)
		wantForbidden(t, err, "only release can")
	}
	_, err = bob.OpenShell(l.ctx(), fsm.JobID{Build: b.ID, Seq: 1})
	wantForbidden(t, err, "requires the role admin")
	_, err = release.Approve(l.ctx(), deploy)
	must(t, err)
	l.want(b.ID, "")

	all, err := bob.Environments(l.ctx(), "acme/core")
	must(t, err)
	d := all[0].Current
	if d == nil || d.SHA != head || d.StartedBy != "bob" || d.ApprovedBy != "release" || d.URL != "https://acme.test/main" {
		t.Errorf("current deployment: %+v", d)
	}
	if list, err := bob.Deployments(l.ctx(), "", "production", 10); err != nil || len(list) != 1 || list[0].Job != deploy {
		t.Errorf("deployments: %+v, %v", list, err)
	}
}
