package forgetest

// This file has the routes that describe a user's teams and access to one repository.

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// teamObject describes the last team in an entry of User.Teams, which is split at its slashes.
func (c *call) teamObject(path []string) object {
	name := path[len(path)-1]
	if c.Kind == "gitea" {
		return object{"name": name, "organization": object{"name": path[0]}}
	}
	team := object{"name": name, "slug": teamSlug(name), "organization": object{"login": path[0]}, "parent": nil}
	if len(path) > 2 {
		parent := path[len(path)-2]
		team["parent"] = object{"name": parent, "slug": teamSlug(parent)}
	}
	return team
}

func teamSlug(name string) string { return strings.ToLower(strings.ReplaceAll(name, " ", "-")) }

func (c *call) listTeams() {
	var teams []object
	for _, team := range c.user.Teams {
		teams = append(teams, c.teamObject(strings.Split(team, "/")))
	}
	page := c.page(teams)
	if c.Kind == "gitea" {
		c.w.Header().Del("Link") // this list has only the total count
	}
	c.send(http.StatusOK, page)
}

// getTeam responds only for the caller's teams and their ancestors.
func (c *call) getTeam() {
	for _, team := range c.user.Teams {
		path := strings.Split(team, "/")
		i := slices.IndexFunc(path[1:], func(name string) bool { return teamSlug(name) == c.r.PathValue("slug") })
		if i >= 0 && strings.EqualFold(path[0], c.r.PathValue("org")) {
			c.send(http.StatusOK, c.teamObject(path[:i+2]))
			return
		}
	}
	c.notFound()
}

// getRepo includes the caller's permissions. On a public repository, every user has "pull".
func (c *call) getRepo() {
	repo, rank := c.repoObject(c.project), roleRank[c.user.Repos[c.project]]
	if c.Kind != "gitlab" {
		repo["permissions"] = object{"pull": true, "push": rank >= 2, "admin": rank >= 3}
	}
	c.send(http.StatusOK, repo)
}

// checkCollaborator responds for the caller only.
func (c *call) checkCollaborator() {
	if c.user.Repos[c.project] == "" || !strings.EqualFold(c.r.PathValue("login"), c.user.Login) {
		c.notFound()
		return
	}
	c.w.WriteHeader(http.StatusNoContent)
}

// getMember responds for the caller only.
func (c *call) getMember() {
	rank := roleRank[c.user.Repos[c.project]]
	if rank == 0 || c.r.PathValue("id") != strconv.FormatInt(c.user.ID, 10) {
		c.notFound()
		return
	}
	c.send(http.StatusOK, object{"id": c.user.ID, "username": c.user.Login, "access_level": 10 * (rank + 1)})
}
