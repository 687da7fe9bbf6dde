package forge

// This file finds the account that has pushed a commit. Only the forges' activity logs name it; the author and the
// committer of a commit are whatever its creator has chosen.

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	gitlab "gitlab.com/gitlab-org/api/client-go/v3"
)

const (
	branchPrefix = "refs/heads/"
	// maxActivityPages limits the search in a log that cannot be filtered by branch.
	maxActivityPages = 5
)

// push is an entry of an activity log. It is zero for another kind of activity.
type push struct{ branch, sha, login string }

// findPusher implements Client.Pusher for a log that has the newest entry first.
func findPusher(branch, sha string, list func(page int) (pushes []push, more bool, err error)) (string, error) {
	for page := 1; page <= maxActivityPages; page++ {
		pushes, more, err := list(page)
		if code := StatusCode(err); code == http.StatusNotFound || code == http.StatusForbidden {
			return "", nil // the forge is too old, or the token may not read the log
		}
		if err != nil {
			return "", err
		}

		for _, p := range pushes {
			if p.branch == branch && p.sha == sha {
				return p.login, nil
			}
		}
		if !more {
			break
		}
	}
	return "", nil
}

func (g gitHubRepos) Pusher(ctx context.Context, repo, branch, sha string) (string, error) {
	type entry struct {
		After string
		Actor struct{ Login string }
	}

	return findPusher(branch, sha, func(int) ([]push, bool, error) {
		var log []entry
		err := g.getter(ctx, repo).decode("/activity?ref="+url.QueryEscape(branchPrefix+branch), &log)
		return convert(log, func(e entry) push { return push{branch, e.After, e.Actor.Login} }), false, err
	})
}

func (g *gitLab) Pusher(ctx context.Context, repo, branch, sha string) (string, error) {
	return findPusher(branch, sha, func(page int) ([]push, bool, error) {
		log, resp, err := g.api.Events.ListProjectVisibleEvents(repo, &gitlab.ListProjectVisibleEventsOptions{
			Action: new(gitlab.PushedEventType), ListOptions: gitlab.ListOptions{Page: int64(page), PerPage: pageSize},
		}, gitlab.WithContext(ctx))
		if err != nil {
			return nil, false, err
		}

		return convert(log, func(e *gitlab.ProjectEvent) push {
			if e == nil || e.PushData.RefType != "branch" {
				return push{}
			}
			return push{e.PushData.Ref, e.PushData.CommitTo, e.AuthorUsername}
		}), resp.NextPage != 0, nil
	})
}

func (g *giteaClient) Pusher(ctx context.Context, repo, branch, sha string) (string, error) {
	return findPusher(branch, sha, func(page int) ([]push, bool, error) {
		var log []giteaActivity
		err := g.getter(ctx, repo).decode(fmt.Sprintf("/activities/feeds?limit=%d&page=%d", pageSize, page), &log)
		return convert(log, giteaActivity.push), len(log) > 0, err
	})
}

type giteaActivity struct {
	Type    string                 `json:"op_type"`
	User    struct{ Login string } `json:"act_user"`
	Ref     string                 `json:"ref_name"`
	Content string                 `json:"content"` // JSON for a push
}

func (a giteaActivity) push() push {
	var content struct{ HeadCommit struct{ Sha1 string } }
	if a.Type != "commit_repo" || json.Unmarshal([]byte(a.Content), &content) != nil {
		return push{}
	}
	return push{strings.TrimPrefix(a.Ref, branchPrefix), content.HeadCommit.Sha1, a.User.Login}
}
