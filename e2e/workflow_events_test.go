package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

// This file has the scenarios of TestWorkflowScenarios for the events that start a workflow.

// echoOn returns a workflow with the given "on", whose job "test" prints a text.
func echoOn(events, text string) string {
	return "on: " + events + "\njobs:\n  test:\n    runs-on: ubuntu-latest\n    steps:\n      - run: echo \"" + text + "\"\n"
}

// testSetting checks that workflows run only with the setting, and then beside narwhal.yml.
func (s *workflowSuite) testSetting(t *testing.T, r workflowRepo) {
	r.set("workflows", "false")
	r.commit("narwhal.yml", smallJob+passingSteps)
	wantJobs(t, r.run(echoOn("push", "off"), fsm.Passed), map[string]fsm.Status{"build": fsm.Passed})

	_, err := runNarwhal(t, s.node, "", "repo", "set", r.path, "--workflows")
	must(t, err)
	wantJobs(t, r.run(echoOn("push", "on"), fsm.Passed), map[string]fsm.Status{"build": fsm.Passed, "ci/test": fsm.Passed})
}

// testSkipSetting skips a workflow that cannot run, and that already has a schedule.
func (s *workflowSuite) testSkipSetting(t *testing.T, r workflowRepo) {
	r.commitWorkflow("scan.yml", `
on: {push: {}, workflow_dispatch: {}, schedule: [{cron: '0 3 29 2 *'}]}
jobs: {scan: {runs-on: ubuntu-latest, steps: [{uses: github/codeql-action/analyze@v3}]}}`)
	wantJobs(t, r.run(echoOn("push", "both"), fsm.Passed), map[string]fsm.Status{"ci/test": fsm.Passed, "scan/scan": fsm.Skipped})
	schedules, err := s.c.Schedules(t.Context(), r.path)
	if err != nil || len(schedules) != 1 {
		t.Fatalf("schedules: %v, %v", schedules, err)
	}

	if err := s.c.SetSetting(t.Context(), r.path, "skip-workflows", ".github/workflows/scan.yml"); err == nil {
		t.Error("the setting accepts a path, which matches nothing")
	}
	r.set("skip-workflows", "scan.yml")
	_, err = runNarwhal(t, s.node, "", "start", r.path, "--workflow", "scan.yml")
	if err == nil || !strings.Contains(err.Error(), "skip-workflows") {
		t.Errorf("start returned %v, want an error that names the setting", err)
	}
	created, err := s.c.RunSchedule(t.Context(), schedules[0].ID, client.NewKey())
	must(t, err)
	wantJobs(t, awaitEnd(t, s.c, created.ID), nil)
	wantJobs(t, r.run(echoOn("push", "one"), fsm.Passed), map[string]fsm.Status{"ci/test": fsm.Passed})
	if schedules, err = s.c.Schedules(t.Context(), r.path); err != nil || len(schedules) != 0 {
		t.Errorf("schedules of a skipped workflow: %v, %v", schedules, err)
	}
}

func (s *workflowSuite) testPushEvent(t *testing.T, r workflowRepo) {
	r.commitWorkflow("docs.yml", echoOn("{push: {branches: ['**'], paths: ['docs/**']}}", "docs"))
	r.commitWorkflow("release.yml", echoOn("{push: {tags: ['v*']}}", "$GITHUB_REF_TYPE $GITHUB_REF_NAME"))
	// Only the webhook's payload has the repository's member "private".
	b := r.run(echoOn("{push: {branches: [main]}}", "$GITHUB_EVENT_NAME $GITHUB_REF $GITHUB_SHA $GITHUB_ACTOR "+
		`${{ github.event.repository.private }} $(grep -o 'Change [^"]*' $GITHUB_EVENT_PATH | head -n 1)`), fsm.Passed)
	wantJobs(t, b, map[string]fsm.Status{"ci/test": fsm.Passed})
	r.wantLines(b, "ci/test", "push refs/heads/main "+b.SHA+" developer true Change .github/workflows/ci.yml")

	sha := r.commit("docs/index.md", "")
	r.push("HEAD:refs/heads/docs")
	wantJobs(t, r.awaitBuild(fsm.EventPush, "", sha, fsm.Passed), map[string]fsm.Status{"docs/test": fsm.Passed})

	r.push("HEAD:refs/tags/v1.0")
	b = r.awaitBuild(fsm.EventTag, "", sha, fsm.Passed)
	wantJobs(t, b, map[string]fsm.Status{"release/test": fsm.Passed})
	r.wantLines(b, "release/test", "tag v1.0")
}

// testPullRequestEvent checks that a pull request runs on its merge with the base branch, and reports to its head.
func (s *workflowSuite) testPullRequestEvent(t *testing.T, r workflowRepo) {
	r.commit("from-main", "from main\n")
	r.push("HEAD:refs/heads/main")
	r.git("reset", "--hard", "HEAD^")
	r.commitWorkflow("other-base.yml", echoOn("{pull_request: {branches: [stable]}}", "other base"))
	r.commitWorkflow("update.yml", echoOn("{pull_request: {types: [synchronize]}}", "${{ github.event.action }}"))
	sha := r.commitWorkflow("ci.yml", `
on: {pull_request: {branches: [main]}}
jobs:
  test:
    name: Unit tests
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: |
          cat from-main
          echo "$GITHUB_REF from $GITHUB_HEAD_REF to $GITHUB_BASE_REF"
          echo "${{ github.event.action }} ${{ github.event.pull_request.title }} ${{ github.event.pull_request.head.sha }}"
          test "$(git rev-parse HEAD)" = "$GITHUB_SHA"
`)
	r.push("HEAD:refs/heads/feature")
	r.openPullRequest()
	b := r.finish(r.awaitCreated(fsm.EventPullRequest, sha), fsm.Passed)
	wantJobs(t, b, map[string]fsm.Status{"ci/test": fsm.Passed})
	r.wantLines(b, "ci/test", "from main", "refs/pull/1/merge from feature to main", "opened Merge feature "+sha)
	r.awaitStatus(sha, "Unit tests", fsm.Passed)
	if b.Merge.Published != (s.site.Kind == "github") {
		t.Errorf("the build on %s has the merge %+v", s.site.Kind, b.Merge)
	}

	// No workflow starts for the push of the branch, so it has no status.
	awaitEnd(t, s.c, r.awaitCreated(fsm.EventPush, sha))
	if status, ok := r.LatestStatuses(t, r.path, sha)["narwhal/push"]; ok {
		t.Errorf("the push has the status %+v", status)
	}

	sha = r.commit("more", "")
	r.push("HEAD:refs/heads/feature")
	b = r.finish(r.awaitCreated(fsm.EventPullRequest, sha), fsm.Passed)
	wantJobs(t, b, map[string]fsm.Status{"ci/test": fsm.Passed, "update/test": fsm.Passed})
	r.wantLines(b, "update/test", "synchronize")
}

// testActivities lets a label satisfy a failed check, and follows a comment, a release and a merge.
func (s *workflowSuite) testActivities(t *testing.T, r workflowRepo) {
	r.commitWorkflow("labels.yml", `
name: Labels
on: {pull_request: {types: [opened, labeled]}}
jobs:
  approved:
    runs-on: ubuntu-latest
    steps: [{run: "${{ contains(github.event.pull_request.labels.*.name, 'ok') }}"}]
`)
	r.commitWorkflow("after.yml", echoOn("{workflow_run: {workflows: [Labels]}}", "after ${{ github.event.workflow_run.conclusion }}"))
	r.commitWorkflow("chat.yml", echoOn("issue_comment", "${{ github.event.comment.body }} on ${{ github.event.issue.number }}"))
	r.commitWorkflow("release.yml", echoOn("{release: {types: [published]}}", "$GITHUB_REF ${{ github.event.release.tag_name }}"))
	main := r.commitWorkflow("merged.yml", `
on: {pull_request: {types: [closed], paths: [feature]}}
jobs:
  test:
    if: github.event.pull_request.merged
    runs-on: ubuntu-latest
    steps: [{uses: actions/checkout@v4}, {run: cat feature; echo $GITHUB_REF}]
`)
	r.git("tag", "v1")
	r.push("HEAD:refs/heads/main", "refs/tags/v1:refs/tags/v1")
	awaitEnd(t, s.c, r.awaitCreated(fsm.EventPush, main))
	sha := r.commit("feature", "the feature\n")
	r.push("HEAD:refs/heads/feature")
	number := r.openPullRequest()
	r.awaitStatus(sha, "approved", fsm.Failed)
	r.AddLabel(t, r.path, r.developer, number, "ok")
	r.awaitStatus(sha, "approved", fsm.Passed)
	r.WriteComment(t, r.path, r.developer, number, "hello")
	r.PublishRelease(t, r.path, r.developer, "v1")
	_, err := r.merge(number)
	must(t, err)

	builds := r.awaitActivities("issue_comment created passed", "pull_request closed passed", "pull_request labeled passed",
		"release published passed", "workflow_run completed passed", "workflow_run completed passed")
	for i, want := range [][]string{
		{"merged/test", "the feature", "refs/heads/main"}, {"release/test", "refs/tags/v1 v1"}, {"chat/test", "hello on 1"},
		{"after/test", "after success"}, {"labels/approved"}, {"after/test", "after failure"},
	} {
		r.wantLines(r.finish(builds[i].ID, fsm.Passed), want[0], want[1:]...)
	}
}

func (s *workflowSuite) testDispatch(t *testing.T, r workflowRepo) {
	r.commitWorkflow("other.yml", echoOn("workflow_dispatch", "other"))
	sha := r.commitWorkflow("deploy.yml", echoOn(`
  workflow_dispatch:
    inputs:
      target: {type: choice, options: [staging, production], required: true}
      dry-run: {type: boolean, default: true}
      note: {default: none}`,
		"$GITHUB_EVENT_NAME ${{ inputs.target }} ${{ !inputs.dry-run }} ${{ github.event.inputs.note }}"))
	r.push("HEAD:refs/heads/main")
	start := func(target string) error {
		_, err := runNarwhal(t, s.node, "", "start", r.path, "--workflow", "deploy.yml", "--input", "target="+target,
			"--input", "dry-run=false")
		return err
	}
	if err := start("moon"); err == nil || !strings.Contains(err.Error(), "staging") {
		t.Errorf("an invalid choice returned %v, want an error with the options", err)
	}
	must(t, start("production"))
	b := r.finish(r.awaitCreated(fsm.EventManual, sha), fsm.Passed)
	wantJobs(t, b, map[string]fsm.Status{"deploy/test": fsm.Passed})
	r.wantLines(b, "deploy/test", "workflow_dispatch production true none")
}

func (s *workflowSuite) testSchedule(t *testing.T, r workflowRepo) {
	r.commitWorkflow("other.yml", echoOn("{schedule: [{cron: '0 4 29 2 *'}]}", "other"))
	r.commitWorkflow("nightly.yml", echoOn("{schedule: [{cron: '0 3 29 2 *'}]}", "$GITHUB_EVENT_NAME ${{ github.event.schedule }}"))
	r.push("HEAD:refs/heads/main")
	var schedules []api.Schedule
	await(t, "two schedules", func(ctx context.Context) (done bool, err error) {
		schedules, err = s.c.Schedules(ctx, r.path)
		return len(schedules) == 2, err
	})
	created, err := s.c.RunSchedule(t.Context(), schedules[0].ID, client.NewKey()) // they are sorted by cron
	must(t, err)
	b := r.finish(created.ID, fsm.Passed)
	wantJobs(t, b, map[string]fsm.Status{"nightly/test": fsm.Passed})
	r.wantLines(b, "nightly/test", "schedule 0 3 29 2 *")
}

// testMergeGroup sends both webhooks of a merge queue's commit. The workflow lists both events, and must run once.
func (s *workflowSuite) testMergeGroup(t *testing.T, r workflowRepo) {
	r.commitWorkflow("review.yml", echoOn("pull_request", "review"))
	sha := r.commitWorkflow("ci.yml", echoOn("[push, merge_group]",
		"$GITHUB_EVENT_NAME $GITHUB_REF ${{ github.event.merge_group.base_ref }}"))
	ref := "refs/heads/gh-readonly-queue/main/pr-7-" + sha
	r.push("HEAD:" + ref)
	s.fake.RequestMergeGroupChecks(t, r.path, ref)
	b := r.finish(r.awaitCreated(fsm.EventPullRequest, sha), fsm.Passed)
	wantJobs(t, b, map[string]fsm.Status{"ci/test": fsm.Passed})
	r.wantLines(b, "ci/test", "merge_group "+ref+" refs/heads/main")
	wantJobs(t, awaitEnd(t, s.c, r.awaitCreated(fsm.EventPush, sha)), nil)
	r.awaitStatus(sha, "test", fsm.Passed)
}

// testUpload checks that `narwhal push` runs the workflows of a pull request, with the uncommitted changes.
func (s *workflowSuite) testUpload(t *testing.T, r workflowRepo) {
	r.commitWorkflow("deploy.yml", echoOn("push", "deploying"))
	r.commitWorkflow("ci.yml", strings.Replace(oneJob("ubuntu-latest", "\n- uses: actions/checkout@v4\n- run: cat README"),
		"push", "pull_request", 1))
	must(t, os.WriteFile(filepath.Join(r.local.Dir, "README"), []byte("not committed\n"), 0o644))
	_, err := runNarwhal(t, s.node, "", "push", "-C", r.local.Dir, "--repo", r.path)
	must(t, err)
	b := r.finish(r.awaitCreated(fsm.EventManual, ""), fsm.Passed)
	wantJobs(t, b, map[string]fsm.Status{"ci/test": fsm.Passed})
	r.wantLines(b, "ci/test", "not committed")
}
