package forgetest

// This file serves the pull requests for which the forge has sent no webhook, and publishes merge commits.

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// PullRequest is an open pull request from Branch of the project Source to Base of Project.
type PullRequest struct {
	Project, Source      string
	Number               int
	Branch, Base, SHA    string
	Author, CommitAuthor string
	Committer            string
	Labels               []string
	Draft                bool
}

// SetPullRequests replaces the pull requests that the API lists. It sends no webhook, and changes no ref.
func (f *Forge) SetPullRequests(all ...PullRequest) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pullRequests = slices.SortedFunc(slices.Values(all), func(a, b PullRequest) int { return b.Number - a.Number })
}

func (c *call) pullRequestObject(p PullRequest) object {
	repo := c.repoObject(p.Project)
	source := c.repoObject(p.Source)
	if c.Kind == "gitlab" {
		return object{
			"id": 1000 + p.Number, "iid": p.Number, "state": "opened", "title": "Merge " + p.Branch, "draft": p.Draft,
			"author": object{"id": 7, "username": p.Author}, "labels": append([]string{}, p.Labels...),
			"sha": p.SHA, "source_branch": p.Branch, "target_branch": p.Base,
			"source_project_id": source["id"], "target_project_id": repo["id"],
		}
	}

	return object{
		"number": p.Number, "state": "open", "title": "Merge " + p.Branch, "draft": p.Draft,
		"user": object{"login": p.Author}, "labels": (&pullRequest{labels: p.Labels}).labelObjects(c.Kind),
		"head": object{"sha": p.SHA, "ref": p.Branch, "repo": source}, "base": object{"ref": p.Base, "repo": repo},
	}
}

func (c *call) listPullRequests() {
	var all []object
	for _, p := range c.pullRequests {
		if p.Project == c.project {
			all = append(all, c.pullRequestObject(p))
		}
	}
	c.send(http.StatusOK, c.page(all))
}

func (c *call) getPullRequest() {
	for _, p := range c.pullRequests {
		if p.Project == c.project && strconv.Itoa(p.Number) == c.r.PathValue("pull") {
			c.send(http.StatusOK, c.pullRequestObject(p))
			return
		}
	}
	c.notFound()
}

// pullRequestHead describes a commit if it is the head of a pull request.
func (c *call) pullRequestHead(sha string) (_ object, ok bool) {
	i := slices.IndexFunc(c.pullRequests, func(p PullRequest) bool { return p.Project == c.project && p.SHA == sha })
	if i < 0 {
		return nil, false
	}

	author := object{"name": c.pullRequests[i].CommitAuthor}
	committer := object{"name": c.pullRequests[i].Committer}
	return map[string]object{
		"github": {"sha": sha, "author": author, "committer": committer},
		"gitea":  {"sha": sha, "commit": object{"author": author, "committer": committer}},
		"gitlab": {"id": sha, "author_name": author["name"], "committer_name": committer["name"]},
	}[c.Kind], true
}

// publishMerge points refs/pull/N/merge to a merge of the pull request into main, as GitHub does. After a conflict, the ref
// keeps its commit.
func (f *Forge) publishMerge(t testing.TB, p *pullRequest) {
	t.Helper()
	if f.Kind != "github" {
		return
	}

	base := f.head(t, p.project, "main")
	tree, err := f.gitCommand(p.project, "merge-tree", "--write-tree", base, p.head).Output()
	if err != nil {
		return
	}

	message := fmt.Sprintf("Merge %s into %s", p.head, base)
	sha := f.git(t, p.project, "commit-tree", strings.TrimSpace(string(tree)), "-p", base, "-p", p.head, "-m", message)
	f.git(t, p.project, "update-ref", fmt.Sprintf("refs/pull/%d/merge", p.number), sha)
}
