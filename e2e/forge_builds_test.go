package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// This file has the scenarios of TestForgeScenarios that run builds.

// testPush pushes a branch with a schedule, and deletes it.
func (s *forgeSuite) testPush(t *testing.T) {
	t.Parallel()
	r := s.newRepo(t, "push", "schedule: [{cron: 0 3 1 1 *, branch: nightly}]\nsteps: [{command: test -f new}]\n").add()
	sha := r.commit("new", "")
	r.push("HEAD:refs/heads/nightly")
	b := r.awaitBuild(fsm.EventPush, "refs/heads/nightly", sha, fsm.Passed)
	if b.Message != "Change new" || b.Author != "lab" || b.Trust != fsm.TrustRepository {
		t.Errorf("the build has the message %q, the author %q and the trust level %s", b.Message, b.Author, b.Trust)
	}
	r.awaitStatus(sha, "narwhal/push", fsm.Passed)

	awaitSchedules := func(want int) {
		await(t, fmt.Sprint(want, " schedules"), func(ctx context.Context) (bool, error) {
			all, err := s.c.Schedules(ctx, r.path)
			return err == nil && len(all) == want, err
		})
	}
	awaitSchedules(1)
	r.push(":refs/heads/nightly")
	awaitSchedules(0)
}

// testTag pushes an annotated tag, whose webhook also names the tag object.
func (s *forgeSuite) testTag(t *testing.T) {
	t.Parallel()
	r := s.newRepo(t, "tag", `steps: [{command: 'test "$NARWHAL_TAG" = v1.0'}]`).add()
	sha := r.commit("version", "1.0")
	r.git("tag", "--annotate", "--message", "Release", "v1.0")
	r.push("v1.0:refs/tags/v1.0")
	r.awaitBuild(fsm.EventTag, "refs/tags/v1.0", sha, fsm.Passed)
	r.awaitStatus(sha, "narwhal/tag", fsm.Passed)
}

func (s *forgeSuite) testPullRequest(t *testing.T) {
	t.Parallel()
	r := s.newRepo(t, "pull-request", "steps: [{command: test -f feature}]\n")
	sha := r.commit("feature", "")
	r.push("HEAD:refs/heads/feature")
	number := r.add().openPullRequest()
	b := r.awaitBuild(fsm.EventPullRequest, "", sha, fsm.Passed)
	if b.PullRequest != number || b.Message != "Merge feature" || b.Trust != fsm.TrustRepository {
		t.Errorf("build = %+v", b)
	}
	status := r.awaitStatus(sha, "narwhal/pull_request", fsm.Passed)
	if want := fmt.Sprintf("%s/builds/%d", s.node.API, b.ID); status.TargetURL != want {
		t.Errorf("the status links to %s, want %s", status.TargetURL, want)
	}
}

func (s *forgeSuite) testFork(t *testing.T) {
	t.Parallel()
	r, outsider := s.newRepo(t, "fork", "steps: [{command: test -f second}]\n").add(), s.CreateUser(t, "outsider")
	s.Grant(t, r.path, outsider, "read")
	fork := s.Fork(t, r.path, outsider)
	push := func() { s.Push(t, fork, outsider, r.local.Dir, "HEAD:refs/heads/feature") }
	r.wantForkBuild(func() {
		push()
		s.CreatePullRequest(t, r.path, outsider, fork, "feature")
	}, push)
}

// testPullRequestOfReader uses AGit, with which a reader creates a pull request whose head is in the repository itself.
func (s *forgeSuite) testPullRequestOfReader(t *testing.T) {
	t.Parallel()
	r, reader := s.newRepo(t, "reader", "steps: [{command: test -f second}]\n").add(), s.CreateUser(t, "reader")
	s.Grant(t, r.path, reader, "read")
	push := func() { s.Push(t, r.path, reader, r.local.Dir, "HEAD:refs/for/main/topic") }
	r.wantForkBuild(push, push)
}

// wantForkBuild checks that a pull request is ignored by default, and that with build-forks its next commit is built
// as a fork's. open and update send the working copy's commit.
func (r *scenarioRepo) wantForkBuild(open, update func()) {
	t := r.t
	t.Helper()
	r.commit("first", "")
	open()
	r.awaitIgnored("build-forks")
	must(t, r.c.SetSetting(t.Context(), r.path, "build-forks", "true"))
	sha := r.commit("second", "")
	update()
	if b := r.awaitBuild(fsm.EventPullRequest, "", sha, fsm.Passed); !b.Fork || b.Trust != fsm.TrustFork {
		t.Errorf("the build has fork = %t and the trust level %s", b.Fork, b.Trust)
	}
	r.awaitStatus(sha, "narwhal/pull_request", fsm.Passed)
}

// newLatch returns a command that waits until release is called.
func newLatch(t *testing.T) (command string, release func()) {
	file := filepath.Join(t.TempDir(), "released")
	return "until test -f " + file + "; do sleep 0.05; done", func() { must(t, os.WriteFile(file, nil, 0o600)) }
}

func (s *forgeSuite) testStatuses(t *testing.T) {
	t.Parallel()
	wait, release := newLatch(t)
	r := s.newRepo(t, "statuses", passingSteps).add()
	sha := r.commit("narwhal.yml", smallJob+"jobs: {test: {steps: [{name: unit, command: '"+wait+"; exit 3'}]}}\n")
	r.push("HEAD:refs/heads/main")
	r.awaitStatus(sha, "narwhal/push", fsm.Running)
	release()
	b := r.awaitBuild(fsm.EventPush, "", sha, fsm.Failed)
	status := r.awaitStatus(sha, "narwhal/push", fsm.Failed)
	if !strings.Contains(status.Description, "unit") || !strings.HasSuffix(status.TargetURL, fmt.Sprintf("/builds/%d", b.ID)) {
		t.Errorf("status = %+v", status)
	}
	r.awaitStatus(sha, "narwhal/push/test", fsm.Failed)
}

// testBranchProtection requires the build's status and that of a skipped job. The first commit fails only as a pull
// request, so the success of its push must not allow the merge.
func (s *forgeSuite) testBranchProtection(t *testing.T) {
	t.Parallel()
	r := s.newRepo(t, "protection", `jobs:
  test: {steps: [{command: 'test $NARWHAL_EVENT = push || test -f fix'}]}
  release: {when: {event: tag}, steps: [{command: 'true'}]}
`).add()
	s.RequireStatuses(t, r.path, "narwhal/pull_request", "narwhal/pull_request/release")
	sha := r.commit("feature", "")
	r.push("HEAD:refs/heads/feature")
	r.awaitStatus(sha, "narwhal/push", fsm.Passed)
	if s.site.Kind == "gitlab" { // a status without a ref would join this newer pipeline, which the merge ignores
		r.push("HEAD:refs/heads/staging")
		await(t, "the pipeline of staging", func(context.Context) (bool, error) {
			return s.LatestStatuses(t, r.path, sha)["narwhal/push"].Ref == "staging", nil
		})
	}
	number := r.openPullRequest()
	r.awaitStatus(sha, "narwhal/pull_request", fsm.Failed)
	if _, err := r.merge(number); err == nil {
		t.Fatal("the forge merged a pull request that failed")
	}

	sha = r.commit("fix", "")
	r.push("HEAD:refs/heads/feature")
	r.awaitStatus(sha, "narwhal/pull_request", fsm.Passed)
	await(t, "the forge to allow the merge", func(context.Context) (done bool, err error) {
		sha, err = r.merge(number) // the statuses of jobs follow that of the build
		return err == nil, err
	})
	if b := r.awaitBuild(fsm.EventPush, "refs/heads/main", sha, fsm.Passed); b.Trust != fsm.TrustProtected {
		t.Errorf("the build of the merge has the trust level %s", b.Trust)
	}
}

func (s *forgeSuite) testMergeBuild(t *testing.T) {
	t.Parallel()
	r := s.newRepo(t, "merge", "clone: {merge: true}\nsteps: [{command: test -f feature -a -f from-main}]\n")
	r.commit("from-main", "")
	r.push("HEAD:refs/heads/main")
	r.git("reset", "--hard", "HEAD^")
	sha := r.commit("feature", "")
	r.push("HEAD:refs/heads/feature")
	r.add().openPullRequest()
	if b := r.awaitBuild(fsm.EventPullRequest, "", sha, fsm.Passed); b.Merge.SHA == "" {
		t.Errorf("the build has no merge: %+v", b)
	}
	r.awaitStatus(sha, "narwhal/pull_request", fsm.Passed) // on the head, because the forge does not have the merge
}

func (s *forgeSuite) testLFS(t *testing.T) {
	t.Parallel()
	needs.Packages(t, "git-lfs")
	const content = "the content of a large file\n"
	r := s.newRepo(t, "lfs", "clone: {lfs: true}\nsteps: [{command: grep -q large data.bin}]\n").add()
	s.StoreLFSObject(t, r.path, s.developer, content)
	sha, err := r.local.Commit("Add data", map[string]string{
		".gitattributes": "*.bin filter=lfs -text\n", "data.bin": forgetest.LFSPointer(content),
	})
	must(t, err)
	r.push("HEAD:refs/heads/main")
	r.awaitBuild(fsm.EventPush, "", sha, fsm.Passed)
}

// testRename renames a repository at the forge before its first webhook, and again while a build runs.
func (s *forgeSuite) testRename(t *testing.T) {
	t.Parallel()
	r := s.newRepo(t, "first-name", passingSteps).add()
	added, err := s.c.Repo(t.Context(), r.path)
	must(t, err)
	r.path = s.RenameRepo(t, r.path, "second-name")
	wait, release := newLatch(t)
	sha := r.commit("narwhal.yml", smallJob+"steps: [{command: '"+wait+"'}]\n")
	r.push("HEAD:refs/heads/main")
	r.awaitStatus(sha, "narwhal/push", fsm.Running)
	if moved, err := s.c.Repo(t.Context(), r.path); err != nil || !moved.CreatedAt.Equal(added.CreatedAt) {
		t.Fatalf("%s is not the repository that was added: %+v, %v", r.path, moved.RepoRecord, err)
	}

	r.path = s.RenameRepo(t, r.path, "third-name")
	release()
	r.awaitStatus(sha, "narwhal/push", fsm.Passed)
}

// testOtherURL connects the forge under another host name than the one in its webhooks, its ROOT_URL.
func (s *forgeSuite) testOtherURL(t *testing.T) {
	t.Parallel()
	other := "http://localhost" + s.site.URL[strings.LastIndex(s.site.URL, ":"):]
	if other == s.site.URL {
		other = strings.Replace(s.site.URL, "localhost", "127.0.0.1", 1)
	}
	_, err := s.c.ConnectForge(t.Context(), api.NewConnection{URL: other, Token: s.secret})
	must(t, err)
	r := s.newRepo(t, "other-url", passingSteps).addFrom(other)
	sha := r.commit("new", "")
	r.push("HEAD:refs/heads/main")
	r.awaitBuild(fsm.EventPush, "", sha, fsm.Passed)
	r.awaitStatus(sha, "narwhal/push", fsm.Passed)
}
