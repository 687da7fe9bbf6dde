package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
)

// testRelease starts with the webhook of an earlier release of narwhal. A workflow follows the release's job.
func (s *forgeSuite) testRelease(t *testing.T) {
	t.Parallel()
	r := s.newRepo(t, "release", passingSteps).add()
	s.LimitWebhooksToPushes(t, r.path)
	tagged := r.commit("narwhal.yml", smallJob+`jobs:
  test: {steps: [{command: 'test $NARWHAL_EVENT != release'}]}
  publish: {when: {event: release}, steps: [{command: 'test $NARWHAL_TAG = v1 -a ! -e later'}]}
  announce:
    when: {event: workflow_run, workflow: narwhal.yml, branch: v1, conclusion: success}
    steps: [{command: 'test $NARWHAL_RUN_COMMIT != $NARWHAL_COMMIT'}]
`)
	r.git("tag", "--annotate", "--message=v1", "v1")
	head := r.commit("later", "")
	r.push("HEAD:refs/heads/main")
	r.awaitBuild(fsm.EventPush, "", head, fsm.Passed)
	await(t, "the webhook to gain releases", func(context.Context) (bool, error) {
		events := strings.Join(s.WebhookEvents(t, r.path), " ")
		return strings.Contains(events, "release"), errors.New(events)
	})
	r.push("refs/tags/v1:refs/tags/v1")
	r.awaitBuild(fsm.EventTag, "", tagged, fsm.Passed)
	s.PublishRelease(t, r.path, s.developer, "v1")
	r.awaitBuild("release", "refs/tags/v1", tagged, fsm.Passed)
	r.awaitBuild("workflow_run", "refs/heads/main", head, fsm.Passed)
	r.awaitActivities("release published passed", "workflow_run completed passed", "workflow_run completed passed") // also after the tag
}

func (s *forgeSuite) testLabelAndMerge(t *testing.T) {
	t.Parallel()
	r := s.newRepo(t, "label", `jobs:
  test: {steps: [{command: 'test $NARWHAL_EVENT = push'}]}
  preview: {when: {event: pull_request, action: labeled, label: preview}, steps: [{command: 'test -e feature'}]}
  clean: {when: {event: pull_request, action: closed}, steps: [{command: 'test $NARWHAL_MERGED -a -e feature'}]}
`).add()
	sha := r.commit("feature", "")
	r.push("HEAD:refs/heads/feature")
	number := r.openPullRequest()
	r.awaitStatus(sha, "narwhal/pull_request", fsm.Failed)
	s.AddLabel(t, r.path, s.developer, number, "preview")
	r.awaitStatus(sha, "narwhal/pull_request_activity", fsm.Passed)
	r.awaitStatus(sha, "narwhal/pull_request", fsm.Failed)
	_, err := r.merge(number)
	must(t, err)
	r.awaitActivities("pull_request closed passed", "pull_request labeled passed")
}

func (s *forgeSuite) testComment(t *testing.T) {
	t.Parallel()
	r, reader := s.newRepo(t, "comment", passingSteps).add(), s.CreateUser(t, "developer-of-a-fork")
	s.Grant(t, r.path, reader, "read")
	head := r.commit("narwhal.yml", smallJob+`when: {event: issue_comment, comment: "/try **"}
steps: [{command: 'test ! -e feature -a $NARWHAL_ON_PULL_REQUEST'}]
`)
	r.push("HEAD:refs/heads/main")
	r.awaitBuild(fsm.EventPush, "", head, fsm.Passed)
	r.commit("feature", "")
	r.push("HEAD:refs/heads/feature")
	number := r.openPullRequest()

	s.WriteComment(t, r.path, s.developer, number, "looks good")
	r.awaitIgnored("no file of the default branch asks")
	s.WriteComment(t, r.path, reader, number, "/try this")
	r.awaitIgnored("without write access")
	s.WriteComment(t, r.path, s.developer, number, "/try this")
	r.awaitActivities("issue_comment created passed")
	must(t, r.c.SetSetting(t.Context(), r.path, "build-forks", "true"))
	s.WriteComment(t, r.path, reader, number, "/try this")
	builds := r.awaitActivities("issue_comment created passed", "issue_comment created passed")
	for i, want := range []fsm.TrustLevel{fsm.TrustFork, fsm.TrustProtected} {
		if b := awaitEnd(t, r.c, builds[i].ID); b.Trust != want || b.SHA != head || !strings.HasSuffix(b.Subject, "#1: /try this") {
			t.Errorf("build %d for %q is of %s with the level %s, want %s and %s", b.ID, b.Subject, b.SHA, b.Trust, head, want)
		}
	}
}

// awaitIgnored waits until a webhook was ignored for a reason.
func (r *scenarioRepo) awaitIgnored(reason string) {
	r.t.Helper()
	await(r.t, "a webhook to be ignored: "+reason, func(ctx context.Context) (bool, error) {
		list, err := r.c.Hooks(ctx, client.HookFilter{Repo: r.path, Outcome: inbox.Ignored, Limit: 50})
		return slices.ContainsFunc(list.Deliveries, func(d api.Delivery) bool { return strings.Contains(d.Reason, reason) }),
			errors.Join(err, fmt.Errorf("webhooks = %+v", list.Deliveries))
	})
}

// awaitActivities waits until the builds with an action are those in want, which is sorted. It returns them, newest first.
func (r *scenarioRepo) awaitActivities(want ...string) (builds []api.Build) {
	r.t.Helper()
	await(r.t, fmt.Sprintf("the builds %q", want), func(ctx context.Context) (bool, error) {
		list, err := r.c.Builds(ctx, client.Filter{Repo: r.path})
		builds = slices.DeleteFunc(list.Builds, func(b api.Build) bool { return b.Action == "" })
		var got []string
		for _, b := range builds {
			got = append(got, fmt.Sprint(b.Event, " ", b.Action, " ", b.Outcome))
		}
		slices.Sort(got)
		return slices.Equal(got, want), errors.Join(err, fmt.Errorf("got %q", got))
	})
	return builds
}
