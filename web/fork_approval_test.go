package web_test

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func TestApprovingAFork(t *testing.T) {
	w, admin := adminOnFollower(t)
	admin.save("/settings/cluster", "edit-build-forks", "build-forks", "approve")
	w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "k", Commit: fsm.Commit{
		Repo: "acme/api", SHA: apitest.SHA, Ref: "refs/pull/7/head", Event: fsm.EventPullRequest, Fork: true,
	}}})
	reader := admin.withToken(`{"name": "rita", "role": "reader"}`)
	developer := admin.withToken(`{"name": "dana", "role": "developer", "repos": ["acme/api"]}`)
	button, notice := `action="/jobs/1.0/approve"`, `id="fork-approval"`
	wantText(t, "the list", reader.page("/"), []string{"awaiting approval"}, nil)
	wantText(t, "a reader's page", reader.page("/builds/1"), []string{notice}, []string{button})
	wantText(t, "a developer's page", developer.page("/builds/1"), []string{notice, button}, nil)
	reader.post("/jobs/1.0/approve", "").Want(403)
	developer.post("/jobs/1.0/approve", "").Want(303)
	wantText(t, "the approved build", reader.page("/builds/1"), []string{"from a fork, approved by dana"}, []string{notice})
	wantText(t, "the audit log", admin.page("/events"), []string{"dana", "approved the fork", apitest.SHA}, nil)
}
