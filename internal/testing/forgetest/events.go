package forgetest

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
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
	return f.sendPullRequest(t, &pullRequest{
		project: project, source: project, ref: "refs/heads/" + branch, number: number, author: "otter",
	})
}

// PushFiles is like Commit, and also sends the event of the push.
func (f *Forge) PushFiles(t testing.TB, project, branch string, files map[string]string) {
	t.Helper()
	f.PushFilesAs(t, "otter", project, branch, files)
}

// PushFilesAs is PushFiles for another user, or for a bot such as AppLogin. It returns the commit's SHA.
func (f *Forge) PushFilesAs(t testing.TB, login, project, branch string, files map[string]string) string {
	t.Helper()
	ref := "refs/heads/" + branch
	before := f.refs(t, project)[ref]
	sha := f.commit(t, project, branch, files)
	f.sendPush(t, project, login, ref, before, f.refs(t, project)[ref])
	return sha
}

// RequestMergeGroupChecks sends GitHub's event for a merge queue of main. ref is the queue's branch, which must exist.
func (f *Forge) RequestMergeGroupChecks(t testing.TB, project, ref string) []Delivery {
	t.Helper()
	refs := f.refs(t, project)
	return f.deliver(t, project, "merge_group", "merge_group", object{
		"action": "checks_requested", "repository": f.describe(project), "sender": f.userObject("otter"),
		"merge_group": object{
			"head_ref": ref, "head_sha": refs[ref].id, "base_ref": "refs/heads/main", "base_sha": refs["refs/heads/main"].id,
		},
	})
}

// PublishRelease sends the event of GitHub or Gitea for the release of an existing tag.
func (f *Forge) PublishRelease(t testing.TB, project, tag string) []Delivery {
	t.Helper()
	return f.deliver(t, project, "release", "release", object{
		"action": "published", "repository": f.describe(project), "sender": f.userObject("otter"),
		"release": object{"tag_name": tag},
	})
}

// pullRequest asks to merge a ref of source into the main branch of project.
type pullRequest struct {
	project, source, ref string
	number               int
	author               string
	head                 string // the commit of the last event
	labels               []string
	merged               bool // by fast-forward
}

// branch returns the source branch as an event names it. A pull request from AGit has none, so Gitea names its own ref.
func (p *pullRequest) branch() string {
	if branch, ok := strings.CutPrefix(p.ref, "refs/heads/"); ok {
		return branch
	}
	return fmt.Sprintf("refs/pull/%d/head", p.number)
}

// sendPullRequest updates a pull request's ref in its project, and sends the event for its opening or for a later push.
func (f *Forge) sendPullRequest(t testing.TB, p *pullRequest) []Delivery {
	t.Helper()
	previous, ref := p.head, fmt.Sprintf("refs/pull/%d/head", p.number)
	if f.Kind == "gitlab" {
		ref = fmt.Sprintf("refs/merge-requests/%d/head", p.number)
	}
	p.head = f.refs(t, p.source)[p.ref].id
	if p.source == p.project {
		f.git(t, p.project, "update-ref", ref, p.head)
	} else {
		f.git(t, p.project, "fetch", "--quiet", f.gitDir(p.source), "+"+p.ref+":"+ref)
	}
	f.publishMerge(t, p)
	change := map[string]object{"github": {"action": "opened"}, "gitlab": {"action": "open"}, "gitea": {"action": "opened"}}
	if previous != "" {
		change = map[string]object{
			"github": {"action": "synchronize", "before": previous, "after": p.head},
			"gitlab": {"action": "update", "oldrev": previous}, "gitea": {"action": "synchronized"},
		}
	}
	return f.sendPullRequestEvent(t, p, p.author, change[f.Kind])
}

// sendPullRequestEvent sends an event with the pull request's current state. change has the action and its details.
func (f *Forge) sendPullRequestEvent(t testing.TB, p *pullRequest, sender string, change object) []Delivery {
	t.Helper()
	repo, source, title := f.describe(p.project), f.describe(p.source), "Merge "+p.branch()
	if f.Kind == "gitlab" {
		return f.deliver(t, p.project, "merge_requests", "Merge Request Hook", object{
			"object_kind": "merge_request", "project": repo, "user": object{"username": sender},
			"labels": p.labelObjects(f.Kind), "changes": change["changes"],
			"object_attributes": object{
				"iid": p.number, "action": change["action"], "title": title, "oldrev": change["oldrev"],
				"source_branch": p.branch(), "target_branch": "main", "source": source, "target": repo,
				"source_project_id": source["id"], "target_project_id": repo["id"], "last_commit": object{"id": p.head},
			},
		})
	}
	pull := object{
		"number": p.number, "title": title, "user": f.userObject(p.author), "labels": p.labelObjects(f.Kind), "merged": p.merged,
		"head": object{"sha": p.head, "ref": p.branch(), "repo": source, "repo_id": source["id"]},
		"base": object{"sha": f.refs(t, p.project)["refs/heads/main"].id, "ref": "main", "repo": repo, "repo_id": repo["id"]},
	}
	if p.merged {
		pull["merge_commit_sha"] = p.head
	}
	event := object{"number": p.number, "repository": repo, "sender": f.userObject(sender), "pull_request": pull}
	maps.Copy(event, change)
	return f.deliver(t, p.project, "pull_request", "pull_request", event)
}

// sendPush sends the event for a ref that was created, moved or deleted.
func (f *Forge) sendPush(t testing.TB, project, pusher, ref string, before, after target) {
	t.Helper()
	none, repo, sender := strings.Repeat("0", 40), f.describe(project), f.userObject(pusher)
	event := object{"ref": ref, "before": cmp.Or(before.id, none), "after": cmp.Or(after.id, none)}
	commit := object{"id": after.commit, "message": after.message, "author": object{"name": after.author}}
	branch, isBranch := strings.CutPrefix(ref, "refs/heads/")
	switch {
	case f.Kind == "gitlab":
		event["project"], event["user_username"] = repo, pusher
		if after.id != "" {
			event["checkout_sha"], event["commits"] = after.commit, []object{commit}
		}
		if isBranch {
			f.deliver(t, project, "push", "Push Hook", event)
		} else {
			f.deliver(t, project, "tag_push", "Tag Push Hook", event)
		}
	case f.Kind == "gitea" && isBranch && after.id == "":
		f.deliver(t, project, "delete", "delete", object{"ref": branch, "ref_type": "branch", "repository": repo, "sender": sender})
	default:
		event["repository"], event["sender"] = repo, sender
		if after.id != "" {
			event["head_commit"] = commit
		}
		f.deliver(t, project, "push", "push", event)
	}
}

// describe is repoObject for a caller that does not hold the lock.
func (f *Forge) describe(project string) object {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.repoObject(project)
}

// deliver sends an event to the webhooks with a subscription. name is the event's name in the request.
func (f *Forge) deliver(t testing.TB, project, subscription, name string, payload object) (all []Delivery) {
	t.Helper()
	body, err := json.Marshal(payload)
	if err != nil {
		t.Fatal(err)
	}
	for _, hook := range f.Hooks(project) {
		if slices.Contains(hook.Events, subscription) {
			all = append(all, f.post(t, hook, name, body))
		}
	}
	return all
}

// post sends an event to one webhook.
func (f *Forge) post(t testing.TB, hook Hook, name string, body []byte) Delivery {
	t.Helper()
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
	return Delivery{resp.StatusCode, string(text)}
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
