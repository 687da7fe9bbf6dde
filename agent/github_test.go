package agent

import (
	"net/http"
	"reflect"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestMergeGroup(t *testing.T) {
	got := queuedCommit(t, githubRequest("merge_group", testdata(t, "merge_group"), acmeSecret))
	want := fsm.Commit{
		Repo: "acme/api", CloneURL: "https://github.com/acme/api.git", SHA: headSHA, Event: fsm.EventPullRequest,
		Ref: "refs/heads/gh-readonly-queue/main/pr-17-" + beforeSHA, PullRequest: 17, Base: "main",
		Message: "Merge pull request #17 from acme/quick", Author: "heron", Forge: "github", Delivery: githubDelivery,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("queued\n%+v, want\n%+v", got, want)
	}
	if written := fsm.New().CacheScopes(got)[0]; written != "pull/"+want.Ref {
		t.Errorf("the build writes to cache scope %s, want the pull request's scope", written)
	}
}

func TestDestroyedMergeGroup(t *testing.T) {
	discarded := &Deletion{
		Repo: "acme/api", Branch: "gh-readonly-queue/main/pr-17-" + beforeSHA, Head: headSHA, Dequeued: headSHA,
	}
	for reason, want := range map[string]*Deletion{"dequeued": discarded, "invalidated": discarded, "merged": nil} {
		destroyed := editedPayload(t, "merge_group", "checks_requested", `destroyed", "reason": "`+reason)
		if got, err := parseGitHub("merge_group", []byte(destroyed)); err != nil || !reflect.DeepEqual(got.deleted, want) {
			t.Errorf("%s: got %+v, %v", reason, got.deleted, err)
		}

		var q recordingQueue
		status, body, _ := post(t, testConfig(), &q, githubRequest("merge_group", destroyed, acmeSecret))
		if status >= http.StatusMultipleChoices || len(q.commits) > 0 {
			t.Errorf("%s: response %d %s, queued %v", reason, status, body, q.commits)
		}
	}
}
