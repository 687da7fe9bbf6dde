package forgetest

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
)

// Delivery is the response to a webhook.
type Delivery struct {
	Code int
	Body string
}

// OpenPullRequest opens a pull request from a branch of a project to its main branch. It sends the event to the
// project's webhooks that subscribe to it, and returns their responses.
func (f *Forge) OpenPullRequest(t testing.TB, project, branch string, number int) []Delivery {
	t.Helper()
	head, base, repo := f.head(t, project, branch), f.head(t, project, "main"), f.repoObject(project)
	if f.Kind == "gitlab" {
		f.git(t, project, "update-ref", fmt.Sprintf("refs/merge-requests/%d/head", number), head)
		return f.deliver(t, project, "merge_requests", "Merge Request Hook", object{
			"object_kind": "merge_request", "project": repo, "user": object{"username": "otter"},
			"object_attributes": object{
				"iid": number, "action": "open", "state": "opened", "title": "Merge " + branch,
				"source_branch": branch, "target_branch": "main", "source": repo, "target": repo,
				"source_project_id": repo["id"], "target_project_id": repo["id"], "last_commit": object{"id": head},
			},
		})
	}
	f.git(t, project, "update-ref", fmt.Sprintf("refs/pull/%d/head", number), head)
	return f.deliver(t, project, "pull_request", "pull_request", object{
		"action": "opened", "number": number, "repository": repo, "sender": object{"login": "otter"},
		"pull_request": object{
			"number": number, "title": "Merge " + branch, "user": object{"login": "otter"},
			"head": object{"sha": head, "ref": branch, "repo": repo, "repo_id": repo["id"]},
			"base": object{"sha": base, "ref": "main", "repo": repo, "repo_id": repo["id"]},
		},
	})
}

// deliver sends an event to the webhooks with a subscription. name is the event's name in the request.
func (f *Forge) deliver(t testing.TB, project, subscription, name string, payload object) (all []Delivery) {
	t.Helper()
	body, err := json.Marshal(payload)
	if err != nil {
		t.Fatal(err)
	}
	for _, hook := range f.Hooks(project) {
		if !slices.Contains(hook.Events, subscription) {
			continue
		}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, hook.URL, bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		req.Close = true
		f.sign(req.Header, name, body, hook.Secret)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		all = append(all, Delivery{resp.StatusCode, string(text)})
	}
	return all
}

func (f *Forge) sign(h http.Header, event string, body []byte, secret string) {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(body)
	signature := hex.EncodeToString(mac.Sum(nil))
	h.Set("Content-Type", "application/json")
	for name, value := range map[string]map[string]string{
		"github": {"X-GitHub-Event": event, "X-GitHub-Delivery": rand.Text(), "X-Hub-Signature-256": "sha256=" + signature},
		"gitlab": {"X-Gitlab-Event": event, "Idempotency-Key": rand.Text(), "X-Gitlab-Token": secret},
		"gitea":  {"X-Gitea-Event": event, "X-Gitea-Delivery": rand.Text(), "X-Gitea-Signature": signature},
	}[f.Kind] {
		h.Set(name, value)
	}
}
