package web

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"

	"github.com/codepr/narwhal/api"
)

// repoRow is a repository in the list of them.
type repoRow struct {
	api.Repo
	Strip *strip
}

// reposPage is the list of repositories as a page, and how a new one comes to it.
type reposPage struct {
	Repos      []repoRow
	Hooks      []api.ForgeHook
	Deliveries *api.DeliveryList // for who adds one; nil for others, and who may not see them
}

func (p *Pages) repos(w http.ResponseWriter, r *http.Request) {
	v := reposPage{Hooks: api.HooksAt(p.api.Address(r))}
	for _, repo := range api.ReposOf(r.Context()) {
		v.Repos = append(v.Repos, repoRow{repo, drawStrip(repo.Trend)})
	}
	if len(v.Repos) == 0 || r.URL.Query().Has("new") {
		v.Deliveries = p.deliveries(r, url.Values{"limit": {"5"}})
	}
	p.page(w, r, "repos", "Repositories", v)
}

// repoPage is a repository as a page. What its reader may not see is empty, and Denied
// says so.
type repoPage struct {
	api.Repo
	Chart            *trend
	Secrets          []secretRow
	CanReadSchedules bool // the schedules could be read
	Schedules        []api.Schedule
	Deliveries       *api.DeliveryList
	Hooks            []api.ForgeHook
	Node             api.JobSettings
	Markdown         string // the badge, as a README has it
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
	v.Hooks = api.HooksAt(base)
	v.Markdown = "[![builds](" + api.BadgeAt(base, name) + ")](" + base + repoURL(name) + ")"
	p.page(w, r, "repo", name, v)
}

// settings asks the API for what belongs to the repository beside its builds. What the
// reader may not see stays empty.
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

// deliveries are webhooks that came in; nil where the reader may not see them.
func (p *Pages) deliveries(r *http.Request, query url.Values) *api.DeliveryList {
	var list api.DeliveryList
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: prefix + "/hooks?" + query.Encode()}, &list); err != nil {
		return nil
	}
	return &list
}
