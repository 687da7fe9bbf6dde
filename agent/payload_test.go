package agent

import (
	"net/http"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// editedPayload returns a payload from testdata with each old string replaced by the one after it.
func editedPayload(t *testing.T, file string, oldNew ...string) string {
	t.Helper()
	body := testdata(t, file)
	for i := 0; i < len(oldNew); i += 2 {
		if !strings.Contains(body, oldNew[i]) {
			t.Fatalf("%s does not contain %s", file, oldNew[i])
		}
		body = strings.ReplaceAll(body, oldNew[i], oldNew[i+1])
	}
	return body
}

// queuedCommit posts a webhook and returns the commit that it queued.
func queuedCommit(t *testing.T, r *http.Request) fsm.Commit {
	t.Helper()
	var q recordingQueue
	if status, body, _ := post(t, testConfig(), &q, r); status != http.StatusAccepted || len(q.commits) != 1 {
		t.Fatalf("response %d %s, queued %v", status, body, q.commits)
	}
	return q.commits[0]
}

func TestPullRequestActions(t *testing.T) {
	github := func(action string) *http.Request {
		return githubRequest("pull_request", editedPayload(t, "pull_request_opened", `"opened"`, action), acmeSecret)
	}
	gitea := func(action string) *http.Request {
		body := editedPayload(t, "gitea_pull_request_opened", `"opened"`, action)
		return forgeRequest("gitea", "pull_request", body, acmeSecret)
	}
	gitlab := func(action, changes string) *http.Request {
		body := editedPayload(t, "gitlab_merge_request_retitled", `"update"`, action, `"changes": {}`, `"changes": `+changes)
		return forgeRequest("gitlab", "Merge Request Hook", body, acmeSecret)
	}
	for name, test := range map[string]struct {
		request  *http.Request
		previous string
		reopened bool
	}{
		"github push":         {request: github(`"synchronize", "before": "` + beforeSHA + `"`), previous: beforeSHA},
		"github invalid SHA":  {request: github(`"synchronize", "before": "HEAD~1"`)},
		"github reopen":       {request: github(`"reopened"`), reopened: true},
		"github retarget":     {request: github(`"edited", "changes": {"base": {"ref": {"from": "part1"}}}`)},
		"gitea push":          {request: gitea(`"synchronized", "before": "` + beforeSHA + `"`), previous: beforeSHA},
		"gitea reopen":        {request: gitea(`"reopened"`), reopened: true},
		"gitea retarget":      {request: gitea(`"edited", "changes": {"ref": {"from": "part1"}}`)},
		"gitlab reopen":       {request: gitlab(`"reopen"`, `{}`), reopened: true},
		"gitlab retarget":     {request: gitlab(`"update"`, `{"target_branch": {"previous": "part1", "current": "main"}}`)},
		"gitlab status reset": {request: gitlab(`"update"`, `{"merge_status": {"current": "unchecked"}}`)},
	} {
		t.Run(name, func(t *testing.T) {
			c := queuedCommit(t, test.request)
			if c.SHA != headSHA || c.Base != "main" || c.Previous != test.previous || c.Reopened != test.reopened {
				t.Errorf("queued %+v", c)
			}
		})
	}
	for name, r := range map[string]*http.Request{
		"github": github(`"edited", "changes": {"title": {"from": "Draft"}}`),
		"gitea":  gitea(`"edited", "changes": {"title": {"from": "Draft"}}`),
		"gitlab": gitlab(`"update"`, `{"title": {"previous": "Draft", "current": "Make it quick"}}`),
	} {
		var q recordingQueue
		if status, body, _ := post(t, testConfig(), &q, r); status != http.StatusOK || len(q.commits) > 0 {
			t.Errorf("%s, new title: response %d %s, queued %v", name, status, body, q.commits)
		}
	}
}

func TestGitLabDeliveryID(t *testing.T) {
	for _, test := range []struct{ header, value, want string }{
		{"Idempotency-Key", "stable", "stable"},
		{"webhook-id", "stable", "stable"},
		{"Idempotency-Key", strings.Repeat("x", maxDeliveryID+1), gitlabDelivery},
		{"Idempotency-Key", "a\x1b[2J", gitlabDelivery},
	} {
		r := forgeRequest("gitlab", "Push Hook", testdata(t, "gitlab_push"), acmeSecret)
		r.Header.Set(test.header, test.value)
		if got := queuedCommit(t, r).Delivery; got != test.want {
			t.Errorf("%s: %q: delivery %q, want %q", test.header, test.value, got, test.want)
		}
	}
}

func TestCheckCommitChecksDeliveryFields(t *testing.T) {
	previous, id := testCommit(1), testCommit(1)
	previous.Previous, id.Delivery = "--upload-pack=id", "a\nb"
	for _, c := range []fsm.Commit{previous, id} {
		if CheckCommit(c, nil) == nil {
			t.Errorf("%+v is accepted", c)
		}
	}
}
