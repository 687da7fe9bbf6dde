package agent

import (
	"crypto/sha256"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

const beforeSHA = "0a1b2c3d4e5f60718293a4b5c6d7e8f900112233"

// forgeRequest returns a webhook request as GitLab or Gitea sends it.
func forgeRequest(kind, event, body, secret string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/hooks/"+kind, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	if kind == "gitlab" {
		r.Header.Set("X-Gitlab-Event", event)
		r.Header.Set("X-Gitlab-Event-UUID", gitlabDelivery)
		r.Header.Set("X-Gitlab-Token", secret)
		return r
	}
	signature := strings.TrimPrefix(sign(sha256.New, "sha256", secret, body), "sha256=")
	for header, value := range map[string]string{ // Gitea also sends GitHub's headers
		"X-Gitea-Event": event, "X-Gitea-Delivery": giteaDelivery, "X-Gitea-Signature": signature,
		"X-GitHub-Event": event, "X-GitHub-Delivery": giteaDelivery, "X-Hub-Signature-256": "sha256=" + signature,
	} {
		r.Header.Set(header, value)
	}
	return r
}

// forgeEvents returns the GitLab or Gitea events that start a build, by testdata file name.
func forgeEvents(kind, host string) map[string]struct {
	event string
	want  fsm.Commit
} {
	pushed := fsm.Commit{
		Repo: "acme/api", CloneURL: "https://" + host + "/acme/api.git", SHA: pushedSHA, Ref: "refs/heads/main", Event: fsm.EventPush,
		Message: "cache: forget entries by age", Author: "Otter", Forge: kind, Before: beforeSHA, Previous: beforeSHA,
		Delivery: map[string]string{"gitlab": gitlabDelivery, "gitea": giteaDelivery}[kind],
		Facts: map[string]fsm.RepoFacts{
			"gitlab": {ID: "15", DefaultBranch: "main", Private: "true"},
			"gitea":  {ID: "7", DefaultBranch: "main", IsFork: "false", Private: "false"},
		}[kind],
		Pusher: map[string]string{"gitlab": "otter", "gitea": "heron"}[kind],
	}
	tagged := pushed
	tagged.Ref, tagged.Event, tagged.Before, tagged.Previous = "refs/tags/v1.2.0", fsm.EventTag, "", zeroSHA
	pullRequest := fsm.Commit{
		Repo: "acme/api", CloneURL: pushed.CloneURL, SHA: headSHA, Ref: "refs/merge-requests/17/head", Event: fsm.EventPullRequest,
		Message: "Make it quick", Author: "Heron", Forge: kind, PullRequest: 17, Base: "main", Delivery: pushed.Delivery,
		Facts: pushed.Facts, SourceBranch: "quick", Pusher: "heron", Action: "opened",
	}
	updated := pullRequest
	updated.Previous, updated.Action = beforeSHA, "synchronize"
	type event = struct {
		event string
		want  fsm.Commit
	}
	if kind == "gitlab" {
		return map[string]event{
			"gitlab_push": {"Push Hook", pushed}, "gitlab_tag_annotated": {"Tag Push Hook", tagged},
			"gitlab_merge_request_open":   {"Merge Request Hook", pullRequest},
			"gitlab_merge_request_update": {"Merge Request Hook", updated},
		}
	}
	pushed.Author, tagged.Author = "otter", "otter"
	pullRequest.Ref, pullRequest.Author, pullRequest.Before = "refs/pull/17/head", "heron", beforeSHA
	return map[string]event{
		"gitea_push": {"push", pushed}, "gitea_push_tag_annotated": {"push", tagged},
		"gitea_pull_request_opened": {"pull_request", pullRequest},
	}
}

func TestForgeEvents(t *testing.T) {
	for kind, host := range map[string]string{"gitlab": "gitlab.com", "gitea": "codeberg.org"} {
		for file, test := range forgeEvents(kind, host) {
			var q recordingQueue
			body := testdata(t, file)
			for range 2 { // a redelivery
				status, reply, _ := post(t, testConfig(), &q, forgeRequest(kind, test.event, body, acmeSecret))
				if status != http.StatusAccepted {
					t.Fatalf("%s: response %d %s", file, status, reply)
				}
			}
			if !reflect.DeepEqual(q.commits[0], test.want) {
				t.Errorf("%s: queued\n%+v, want\n%+v", file, q.commits[0], test.want)
			}
			if q.commits[0].Key() != q.commits[1].Key() {
				t.Errorf("%s: the redelivery has a different key", file)
			}
		}
	}
}

func TestForgeForks(t *testing.T) {
	for file, event := range map[string]string{
		"gitlab_merge_request_fork": "Merge Request Hook", "gitlab_merge_request_fork_deleted": "Merge Request Hook",
		"gitea_pull_request_fork": "pull_request", "gitea_pull_request_fork_deleted": "pull_request",
	} {
		kind, _, _ := strings.Cut(file, "_")
		var q recordingQueue
		status, body, _ := post(t, testConfig(), &q, forgeRequest(kind, event, testdata(t, file), acmeSecret))
		if status != http.StatusOK || !strings.Contains(body, "--build-forks") || len(q.commits) > 0 {
			t.Errorf("%s: response %d %s, queued %v", file, status, body, q.commits)
		}
		config := testConfig()
		config.Forks = true
		status, body, _ = post(t, config, &q, forgeRequest(kind, event, testdata(t, file), acmeSecret))
		if status != http.StatusAccepted || len(q.commits) != 1 || !q.commits[0].Fork ||
			q.commits[0].Repo != "acme/api" || strings.Contains(q.commits[0].CloneURL, "stranger") {
			t.Errorf("%s, with forks: response %d %s, queued %+v", file, status, body, q.commits)
		}
	}
}

// A reader of a repository can open a pull request inside it, by pushing to refs/for/BRANCH (AGit). Its head is the ref
// of the pull request. So is that of one which the forge has closed because its branch was deleted.
func TestPullRequestWithoutABranch(t *testing.T) {
	for _, tt := range []struct {
		name, action, state, label string
		fork                       bool
	}{
		{"AGit", "opened", `"open"`, "", true},
		{"AGit, closed", "closed", `"closed"`, "", true},
		{"AGit with its topic, closed", "closed", `"closed", "flow": 1`, "reader/quick", true},
		{"open", "opened", `"open"`, "quick", true},
		{"deleted branch", "closed", `"closed"`, "quick", false},
		{"deleted branch, with the flow", "closed", `"closed", "flow": 0`, "quick", false},
	} {
		body := editedPayload(t, "gitea_pull_request_opened", `"ref": "quick"`, `"ref": "refs/pull/7/head"`,
			`"opened"`, `"`+tt.action+`"`, `"open"`, tt.state, `"label": "quick"`, `"label": "`+tt.label+`"`)
		event, err := parseGitea("pull_request", []byte(body))
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		if c := event.commit; c.Fork != tt.fork || !c.Fork && c.SourceBranch != tt.label {
			t.Errorf("%s: fork = %t, branch = %q", tt.name, c.Fork, c.SourceBranch)
		}
	}
}

func TestForgeEventsWithoutBuilds(t *testing.T) {
	for file, event := range map[string]string{
		"gitlab_merge_request_retitled": "Merge Request Hook", "gitlab_merge_request_merged": "Merge Request Hook",
		"gitlab_push":               "Pipeline Hook",
		"gitea_pull_request_closed": "pull_request", "gitea_push": "create",
		"gitea_push_tag_annotated": "issues",
	} {
		kind, _, _ := strings.Cut(file, "_")
		var q recordingQueue
		if status, body, _ := post(t, testConfig(), &q,
			forgeRequest(kind, event, testdata(t, file), acmeSecret)); status != http.StatusOK || len(q.commits)+len(q.deleted) > 0 {
			t.Errorf("%s: response %d %s, queued %v %v", file, status, body, q.commits, q.deleted)
		}
	}
	for file, want := range map[string]Deletion{
		"gitlab_push_deleted": {Repo: "acme/api", Branch: "old", Head: pushedSHA}, "gitea_delete": {Repo: "acme/api", Branch: "old"},
		"gitea_delete_tag": {Repo: "acme/api", Tag: "v1.2.0"},
	} {
		kind, event, _ := strings.Cut(strings.TrimSuffix(file, "_tag"), "_")
		if kind == "gitlab" {
			event = "Push Hook"
		}
		var leader scriptedLeader
		status, body, _ := post(t, testConfig(), LeaderQueue{Client: &leader}, forgeRequest(kind, event, testdata(t, file), acmeSecret))
		if status != http.StatusAccepted || leader.deleted != want {
			t.Errorf("%s: response %d %s, deletion %v", file, status, body, leader.deleted)
		}
	}
}

// TestForgedWebhooks checks that unauthenticated and invalid GitLab and Gitea webhooks are rejected.
func TestForgedWebhooks(t *testing.T) {
	// edited replaces one value in a payload, before it is signed.
	edited := func(file, old, new string) string {
		t.Helper()
		body := testdata(t, file)
		if !strings.Contains(body, old) {
			t.Fatalf("%s does not contain %s", file, old)
		}
		return strings.ReplaceAll(body, old, new)
	}
	for kind, event := range map[string]string{"gitlab": "Push Hook", "gitea": "push"} {
		body := testdata(t, kind+"_push")
		unsigned := forgeRequest(kind, event, body, acmeSecret)
		unsigned.Header.Del(providers["/hooks/"+kind].authHeader)
		noEventType := forgeRequest(kind, event, body, acmeSecret)
		noEventType.Header.Del(providers["/hooks/"+kind].eventHeader)
		for name, test := range map[string]struct {
			request *http.Request
			want    int
		}{
			"without a secret":                 {unsigned, http.StatusUnauthorized},
			"with another repository's secret": {forgeRequest(kind, event, body, otherSecret), http.StatusForbidden},
			"with a prefix of the secret":      {forgeRequest(kind, event, body, acmeSecret[:4]), http.StatusForbidden},
			"without an event type":            {noEventType, http.StatusBadRequest},
			"for a repository without a secret": {forgeRequest(kind, event,
				edited(kind+"_push", "acme/api", "nobody/api"), acmeSecret), http.StatusForbidden},
			"with a clone URL on another host": {forgeRequest(kind, event,
				edited(kind+"_push", "https://", "https://evil.example.com/"), acmeSecret), http.StatusUnprocessableEntity},
			"with an invalid ref": {forgeRequest(kind, event,
				edited(kind+"_push", "refs/heads/main", "refs/heads/a..b"), acmeSecret), http.StatusUnprocessableEntity},
			"with invalid JSON": {forgeRequest(kind, event, body[:len(body)/2], acmeSecret), http.StatusForbidden},
		} {
			var q recordingQueue
			status, reply, _ := post(t, testConfig(), &q, test.request)
			if status != test.want || len(q.commits) > 0 {
				t.Errorf("%s %s: response %d %s, want %d; queued %v", kind, name, status, reply, test.want, q.commits)
			}
			if strings.Contains(reply, acmeSecret) {
				t.Errorf("%s %s: the response contains the secret", kind, name)
			}
		}
	}
}

// TestForgeUnderSubpath checks a forge that is served under a subpath of its host.
func TestForgeUnderSubpath(t *testing.T) {
	config := testConfig()
	config.GitLabHosts = []string{"example.com/gitlab"}
	body := strings.ReplaceAll(testdata(t, "gitlab_push"), "https://gitlab.com/", "https://example.com/gitlab/")
	var q recordingQueue
	status, reply, _ := post(t, config, &q, forgeRequest("gitlab", "Push Hook", body, acmeSecret))
	if status != http.StatusAccepted || len(q.commits) != 1 || q.commits[0].CloneURL != "https://example.com/gitlab/acme/api.git" {
		t.Errorf("response %d %s, queued %v", status, reply, q.commits)
	}
	var e map[string]any
	if err := json.Unmarshal([]byte(body), &e); err != nil {
		t.Fatal(err)
	}
	e["project"].(map[string]any)["git_http_url"] = "https://example.com/other/acme/api.git"
	moved, err := json.Marshal(e)
	if err != nil {
		t.Fatal(err)
	}
	if status, reply, _ = post(t, config, &q,
		forgeRequest("gitlab", "Push Hook", string(moved), acmeSecret)); status != http.StatusUnprocessableEntity {
		t.Errorf("another subpath: response %d %s", status, reply)
	}
}
