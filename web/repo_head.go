package web

import (
	"net/http"
	"slices"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/health"
)

// repoTab is a part of a repository's page.
type repoTab struct {
	ID, Title string // ID is the value of the query parameter "tab"
	route     string // the user must be allowed to call this route, if it is set
}

var (
	overviewTab    = repoTab{"", "Overview", ""}
	testsTab       = repoTab{"tests", "Tests", ""}
	insightsTab    = repoTab{"insights", "Insights", ""}
	deploymentsTab = repoTab{"deployments", "Deployments", "GET " + prefix + "/deployments"}
	schedulesTab   = repoTab{"schedules", "Schedules", "GET " + prefix + "/schedules"}

	repoTabs = []repoTab{overviewTab, testsTab, insightsTab, deploymentsTab, schedulesTab}
)

// repoTabURL returns the URL of a tab. The tab is in the query, because a repository's name can have any number of
// elements.
func repoTabURL(name string, tab repoTab) string {
	if tab == overviewTab {
		return repoURL(name)
	}
	return repoURL(name) + "?tab=" + tab.ID
}

// repoHead is the data for the part repo-head: the title, status, actions and tabs of a repository.
type repoHead struct {
	api.Repo
	Tab           repoTab
	Tabs          []repoTab // those that the user may open
	Can           permissions
	BadgeMarkdown string
}

// loadRepoHead returns the head for the repository and the tab that a request names.
func (p *Pages) loadRepoHead(r *http.Request) (repoHead, *api.Problem) {
	repo, problem := api.RepoSummaryOf(r.Context(), r.PathValue("repo"))
	if problem != nil {
		return repoHead{}, problem
	}
	id := r.URL.Query().Get("tab")
	i := slices.IndexFunc(repoTabs, func(t repoTab) bool { return t.ID == id })
	if i < 0 {
		return repoHead{}, newProblem(http.StatusNotFound, api.CodeNotFound,
			"unknown tab %.40q; open %s to see the tabs", id, repoURL(repo.Name))
	}
	h := repoHead{Repo: repo, Tab: repoTabs[i], Can: permissionsOf(r)}
	for _, tab := range repoTabs {
		if tab.route == "" || api.AllowedHere(r, tab.route) {
			h.Tabs = append(h.Tabs, tab)
		}
	}
	base := p.api.Address(r)
	h.Badge = api.BadgeURL(base, repo.Name)
	h.BadgeMarkdown = "[![builds](" + h.Badge + ")](" + base + repoURL(repo.Name) + ")"
	return h, nil
}

// title returns the title of the current tab's page.
func (h repoHead) title() string {
	if h.Tab == overviewTab {
		return h.Name
	}
	return h.Tab.Title + " · " + h.Name
}

// TabURL returns the URL of one of the repository's tabs.
func (h repoHead) TabURL(tab repoTab) string { return repoTabURL(h.Name, tab) }

// Links returns the forge's pages for the repository and for one of its branches, which may be empty.
func (h repoHead) Links(branch string) api.ForgeLinks {
	return api.ForgeLinksOf(fsm.Commit{CloneURL: h.CloneURL, Forge: h.Forge, Ref: "refs/heads/" + branch})
}

// TokenWarning says that the token of the repository's forge expires soon or has expired. Otherwise it is empty.
func (h repoHead) TokenWarning() string {
	p, _ := health.TokenExpiry(h.ConnectedForge, "", h.ForgeTokenExpiresAt, time.Now())
	return p.Cause
}
