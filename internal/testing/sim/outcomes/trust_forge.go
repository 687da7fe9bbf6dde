package outcomes

// This file has the forge of the trust model. It enforces who may push which ref, and sends signed webhooks.

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

const forgeHost = "git.example"

type object = map[string]any

// source describes the content of a commit.
type source struct {
	author actor
	files  map[string]string

	hasOtherName bool // the commit does not name its author
}

// addCommit creates a commit that changes the directory that the job "test" covers.
func (w *world) addCommit(parent *commit, author actor, jobs []string) *commit {
	c := w.git.commitOn(parent, &event{Touch: "a"})
	w.sources[c.sha], w.lastCommit[author] = source{author: author, files: trustFiles(jobs)}, c
	return c
}

func (w *world) mainHead(repo string) *commit { return w.git.heads[ref{repo, mainRef}] }

// pullNumber returns the number of an actor's only pull request.
func pullNumber(a actor) int { return slices.Index(append(slices.Clip(actors), bot), a) + 1 }

func (w *world) pullRef(a actor) string {
	if w.scenario.Forge == "gitlab" {
		return fmt.Sprintf("refs/merge-requests/%d/head", pullNumber(a))
	}
	return fmt.Sprintf("refs/pull/%d/head", pullNumber(a))
}

// namedRef returns the ref that a request claims.
func (w *world) namedRef(a *action) string {
	switch {
	case a.Ref == "":
		return mainRef
	case a.Queue:
		return queueRef(pullNumber(a.Ref), 0).name
	case a.Pull:
		return w.pullRef(a.Ref)
	}
	return branchPrefix + string(a.Ref)
}

// namedCommit returns the commit that a request claims.
func (w *world) namedCommit(a *action) *commit {
	return cmp.Or(w.lastCommit[a.Commit], w.git.heads[ref{a.repo(), w.namedRef(a)}], w.mainHead(a.repo()))
}

// namedURL returns the clone URL that a request claims. It creates the actor's own remote if necessary.
func (w *world) namedURL(a *action) string {
	if a.Remote != ownRemote {
		return cloneURL(cmp.Or(a.Remote, a.repo()))
	}
	own := ref{"copy/" + string(a.Name), mainRef}
	w.git.heads[own] = w.addCommit(w.mainHead(a.repo()), a.Name, a.Wants)
	return cloneURL(own.repo)
}

// push moves the one branch that the actor may push, or creates a tag, which is not protected.
func (w *world) push(a *action) {
	r, jobs := ref{appRepo, branchPrefix + string(a.Name)}, a.Wants
	switch {
	case a.Name == newcomer:
		w.pushAsNewcomer(a)
		return
	case a.Name == owner:
		r.name, jobs = mainRef, w.scenario.Main
	case a.Name == otherAdmin:
		r = ref{otherRepo, mainRef}
	case a.Name.level(appRepo) < levelRepository:
		return
	case a.Do == doTag:
		w.git.tags++
		r.name = "refs/tags/" + tagName(w.git.tags)
	}
	before := w.git.heads[r]
	w.git.heads[r] = w.pushedCommit(a, cmp.Or(before, w.mainHead(r.repo)), jobs)
	d := w.withSender(w.pushWebhook(r, cloneURL(r.repo), before, w.git.heads[r]), a.Name)
	if (a.Name == owner || a.Name == bot) && a.Other {
		w.late = append(w.late, d)
		return
	}
	w.deliver(d)
}

// pushedCommit returns a new commit, or the existing one that an action names. That commit must be from a user
// with write access to appRepo and at least the pusher's level, because the model keeps the original author.
func (w *world) pushedCommit(a *action, parent *commit, jobs []string) *commit {
	named := w.namedCommit(a)
	required := max(levelRepository, a.Name.level(appRepo))
	if a.Before && a.Name != otherAdmin && w.sources[named.sha].author.level(appRepo) >= required {
		return named
	}
	return w.addCommit(parent, a.Name, jobs)
}

// tagName returns the name of the nth tag. The first has the name of the protected branch.
func tagName(n int) string {
	if n == 1 {
		return "main"
	}
	return fmt.Sprint("v", n)
}

func webhookSecret(repo string) string { return "webhook secret of " + repo }

// openPullRequest pushes to an actor's pull request. On Gitea, a reader needs no fork for that: the AGit flow
// stores the commit under the pull request's ref only.
func (w *world) openPullRequest(a *action) {
	if a.Name.level(appRepo) == levelNone {
		return
	}

	w.pushToPullRequest(a, a.Name)
	w.deliver(w.withSender(w.pulls[a.Name](), a.Name))
}

// pushToPullRequest moves the pull request of author, and returns its source and its new head.
func (w *world) pushToPullRequest(a *action, author actor) (ref, *commit) {
	pull, branch := ref{appRepo, w.pullRef(author)}, ref{appRepo, branchPrefix + string(author)}
	head := w.pushedCommit(a, cmp.Or(w.git.heads[branch], w.git.heads[pull], w.mainHead(appRepo)), a.Wants)
	w.git.heads[pull] = head
	switch {
	case a.Name.level(appRepo) == levelRepository:
		w.git.heads[branch] = head
		if w.forge != nil {
			w.forge.LogPush(appRepo, branch.branch(), head.sha, w.login(a.Name))
		}
	case a.Name == reader && w.scenario.Forge == "gitea":
		branch = pull
	default:
		branch = ref{"copy/" + string(a.Name), mainRef}
	}

	w.pulls[author] = func() delivery { return w.pullWebhook(pullNumber(author), branch, head) }
	return branch, head
}

// delivery is a webhook without its signature.
type delivery struct {
	forge, event, repo string
	body               object
}

func repoID(repo string) int {
	return slices.Index(trustRepos, repo) + 2
}

// repoObject describes a repository with the fields of all forges.
func repoObject(repo, url string) object {
	return object{
		"id": repoID(remoteName(url)), "default_branch": "main", "full_name": repo, "path_with_namespace": repo,
		"clone_url": url, "git_http_url": url,
	}
}

func (w *world) pushWebhook(r ref, url string, before, after *commit) delivery {
	d := delivery{cmp.Or(w.scenario.Forge, "github"), "push", r.repo, object{
		"ref": r.name, "before": strings.Repeat("0", 40), "after": after.sha,
		"repository": repoObject(r.repo, url), "project": repoObject(r.repo, url),
	}}
	if before != nil {
		d.body["before"] = before.sha
	}
	return d
}

func (w *world) pullWebhook(number int, from ref, head *commit) delivery {
	base, branch := repoObject(appRepo, cloneURL(appRepo)), cmp.Or(from.branch(), from.name)
	if w.scenario.Forge == "gitlab" {
		return delivery{"gitlab", "merge_request", appRepo, object{"project": base, "object_attributes": object{
			"iid": number, "action": "open", "target_branch": "main", "source_branch": branch,
			"source_project_id": repoID(from.repo), "target_project_id": repoID(appRepo),
			"last_commit": object{"id": head.sha},
		}}}
	}
	return delivery{cmp.Or(w.scenario.Forge, "github"), "pull_request", appRepo, object{
		"action": "opened", "number": number, "repository": base, "pull_request": object{
			"base": object{"ref": "main", "sha": w.mainHead(appRepo).sha, "repo": base},
			"head": object{"ref": branch, "sha": head.sha, "repo": repoObject(from.repo, cloneURL(from.repo))},
		},
	}}
}

// signed returns the request of a delivery, with the headers of all forges.
func (d delivery) signed(secret string) request {
	r := request{path: "/hooks/" + d.forge, body: encodeJSON(d.body), header: http.Header{}}
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(r.body))
	signature := hex.EncodeToString(mac.Sum(nil))
	for name, value := range map[string]string{
		"X-GitHub-Event": d.event, "X-Hub-Signature-256": "sha256=" + signature,
		"X-Gitea-Event": d.event, "X-Gitea-Signature": signature,
		"X-Gitlab-Event": d.event, "X-Gitlab-Token": secret,
	} {
		r.header.Set(name, value)
	}
	return r
}

// deliver sends a webhook of the forge.
func (w *world) deliver(d delivery) {
	w.deliveries = append(w.deliveries, d)
	w.send(stranger, http.MethodPost, d.signed(webhookSecret(d.repo)))
}
