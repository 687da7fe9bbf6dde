package web_test

import (
	"errors"
	"net/url"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func TestFirstPollWaitsForAnUnfinishedChecklist(t *testing.T) {
	w, n, cookie := signedInNode(t)
	w.Remote = api.RemoteRefs{{Ref: "refs/heads/main", SHA: apitest.SHA, Default: true}}
	n.ChecklistErr = errors.New("the actions were not fetched")

	form := url.Values{"form": {"add-repo"}, "clone_url": {"https://example.org/acme/api.git"}, "poll": {"1m"}}
	page := n.PostForm(cookie, "/settings/repos", form, "Sec-Fetch-Site", "same-origin").Want(200)
	wantInPage(t, page, "the actions were not fetched", "Check again")
	if n.State().RepoEnabled("acme/api") {
		t.Error("the repository is polled before its checklist is known")
	}
}
