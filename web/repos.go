package web

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"

	"github.com/codepr/narwhal/api"
)

// repoRow is one row of the repository list.
type repoRow struct {
	api.Repo
	Strip *strip
}

// reposPage is the data for repos.html: the repository list and the instructions for adding one.
type reposPage struct {
	Repos      []repoRow
	Hooks      []api.ForgeHook
	Deliveries *api.DeliveryList // nil unless the user is adding a repository and may see deliveries
}

func (p *Pages) repos(w http.ResponseWriter, r *http.Request) {
	v := reposPage{Hooks: api.ForgeHookURLs(p.api.Address(r))}
	for _, repo := range api.ReposOf(r.Context()) {
		v.Repos = append(v.Repos, repoRow{repo, drawStrip(repo.Trend)})
	}
	if len(v.Repos) == 0 || r.URL.Query().Has("new") {
		v.Deliveries = p.deliveries(r, url.Values{"limit": {"5"}})
	}
	p.page(w, r, "repos", "Repositories", v)
}

// repoPage is the data for repo.html. Fields that the user may not see are empty.
type repoPage struct {
	api.Repo
	Chart            *trend
	Secrets          []secretRow
	CanReadSchedules bool
	Schedules        []api.Schedule
	Deliveries       *api.DeliveryList
	Hooks            []api.ForgeHook
	Node             api.JobSettings
	Markdown         string // the badge, as Markdown for a README
}

type secretRow struct{ Name, For string }

func (p *Pages) repo(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("repo")
	repo, problem := api.RepoOf(r.Context(), name)
	if problem != nil {
		p.Problem(w, r, problem)
		return
	}
	v := repoPage{Repo: repo, Chart: drawTrend(repo.Trend), Node: p.api.JobSettings()}
	p.loadSettings(r, &v)
	base := p.api.Address(r)
	v.Hooks = api.ForgeHookURLs(base)
	v.Markdown = "[![builds](" + api.BadgeURL(base, name) + ")](" + base + repoURL(name) + ")"
	p.page(w, r, "repo", name, v)
}

// loadSettings fetches the repository's secrets, schedules and webhook deliveries from the API. Those that the user
// may not see stay empty.
func (p *Pages) loadSettings(r *http.Request, v *repoPage) {
	query := url.Values{"repo": {v.Name}}
	secrets, _ := listAll[api.Secret](p, r, "secrets", query)
	for _, s := range secrets {
		row := secretRow{Name: cmp.Or(s.Name, s.Registry), For: "this repository"}
		if s.Repo == "" {
			row.For = "all repositories"
		}
		v.Secrets = append(v.Secrets, row)
	}
	slices.SortFunc(v.Secrets, func(a, b secretRow) int { return cmp.Compare(a.Name, b.Name) })
	schedules, err := listAll[api.Schedule](p, r, "schedules", query)
	v.CanReadSchedules, v.Schedules = err == nil, schedules
	query.Set("limit", "20")
	v.Deliveries = p.deliveries(r, query)
}

// deliveries returns the incoming webhooks, or nil if the user may not see them.
func (p *Pages) deliveries(r *http.Request, query url.Values) *api.DeliveryList {
	var list api.DeliveryList
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: prefix + "/hooks?" + query.Encode()}, &list); err != nil {
		return nil
	}
	return &list
}
