package forgetest

// This file has the releases, labels and comments of the fakes, and the routes that narwhal calls for them.

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// getPermission responds for any user. Gitea allows that only for an admin of the repository.
func (c *call) getPermission() {
	i := slices.IndexFunc(c.users, func(u User) bool { return strings.EqualFold(u.Login, c.r.PathValue("login")) })
	switch {
	case c.Kind == "gitea" && c.user.Repos[c.project] != "admin":
		c.fail(http.StatusForbidden, "Only admins can query all permissions")
	case i < 0:
		c.notFound()
	case c.users[i].Repos[c.project] == "":
		c.send(http.StatusOK, object{"permission": "none"})
	default:
		c.send(http.StatusOK, object{"permission": c.users[i].Repos[c.project]})
	}
}

// listMembers searches for a part of the login, as GitLab does.
func (c *call) listMembers() {
	var members []object
	for _, u := range c.users {
		if rank := roleRank[u.Repos[c.project]]; rank > 0 && strings.Contains(u.Login, c.r.URL.Query().Get("query")) {
			members = append(members, object{"id": u.ID, "username": u.Login, "access_level": 10 * (rank + 1)})
		}
	}
	c.send(http.StatusOK, c.page(members))
}

// editHook changes a webhook's events. GitLab requires the URL, and keeps the flags that a request omits. On GitHub, a
// config without the secret removes the secret.
func (c *call) editHook() {
	var in hookRequest
	i := slices.IndexFunc(c.hooks, func(h Hook) bool {
		return h.Project == c.project && strconv.FormatInt(h.ID, 10) == c.r.PathValue("id")
	})
	switch {
	case !c.decode(&in):
		return
	case i < 0:
		c.notFound()
		return
	case c.Kind == "gitlab" && in.URL == "":
		c.fail(http.StatusBadRequest, "url is missing")
		return
	case c.Kind == "gitlab":
		in.Events = slices.Compact(slices.Sorted(slices.Values(append(in.hook(c.Kind).Events, c.hooks[i].Events...))))
	case c.Kind == "github" && in.Config != nil:
		c.hooks[i].Secret = in.Config["secret"]
	}
	c.hooks[i].Events = in.Events
	c.send(http.StatusOK, c.hookObject(c.hooks[i]))
}

func (d *fakeDriver) LimitWebhooksToPushes(_ testing.TB, project string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, h := range d.hooks {
		if h.Project == project {
			d.hooks[i].Events = slices.DeleteFunc(slices.Clone(h.Events), func(e string) bool {
				return strings.HasPrefix(e, "issue") || strings.HasPrefix(e, "release") || e == "note"
			})
		}
	}
}

func (d *fakeDriver) WebhookEvents(_ testing.TB, project string) (events []string) {
	for _, h := range d.Hooks(project) {
		events = append(events, h.Events...)
	}
	return events
}

func (d *fakeDriver) pull(project string, number int) *pullRequest {
	return d.pulls[slices.IndexFunc(d.pulls, func(p *pullRequest) bool { return p.project == project && p.number == number })]
}

func (d *fakeDriver) AddLabel(t testing.TB, project string, u User, number int, label string) {
	t.Helper()
	d.changing.Lock()
	defer d.changing.Unlock()
	p := d.pull(project, number)
	previous := p.labelObjects(d.Kind)
	p.labels = append(p.labels, label)
	d.sendPullRequestEvent(t, p, u.Login, map[string]object{
		"github": {"action": "labeled", "label": object{"name": label}},
		"gitea":  {"action": "label_updated"},
		"gitlab": {"action": "update", "changes": object{"labels": object{"previous": previous, "current": p.labelObjects(d.Kind)}}},
	}[d.Kind])
}

func (p *pullRequest) labelObjects(kind string) []object {
	all := []object{}
	for _, name := range p.labels {
		if kind == "gitlab" {
			all = append(all, object{"title": name})
		} else {
			all = append(all, object{"name": name})
		}
	}
	return all
}

func (d *fakeDriver) WriteComment(t testing.TB, project string, u User, number int, text string) {
	t.Helper()
	repo, user := d.describe(project), d.userObject(u.Login)
	if d.Kind == "gitlab" {
		d.deliver(t, project, "note", "Note Hook", object{
			"object_kind": "note", "project": repo, "user": object{"username": u.Login}, "merge_request": object{"iid": number},
			"object_attributes": object{"action": "create", "note": text, "noteable_type": "MergeRequest"},
		})
		return
	}
	d.deliver(t, project, "issue_comment", "issue_comment", object{
		"action": "created", "repository": repo, "sender": user, "comment": object{"body": text, "user": user},
		"issue": object{"number": number, "pull_request": object{}},
	})
}

func (d *fakeDriver) PublishRelease(t testing.TB, project string, u User, tag string) {
	t.Helper()
	repo := d.describe(project)
	if d.Kind == "gitlab" {
		d.deliver(t, project, "releases", "Release Hook", object{"object_kind": "release", "action": "create", "tag": tag, "project": repo})
		return
	}
	for _, action := range map[string][]string{"github": {"created", "published", "released"}, "gitea": {"published"}}[d.Kind] {
		d.deliver(t, project, "release", "release", object{
			"action": action, "repository": repo, "sender": d.userObject(u.Login), "release": object{"tag_name": tag},
		})
	}
}
