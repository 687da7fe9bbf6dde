package web

import (
	"net/http"
	"net/url"
	"strconv"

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

// repo serves a tab of a repository's page.
func (p *Pages) repo(w http.ResponseWriter, r *http.Request) {
	head, problem := p.loadRepoHead(r)
	if problem != nil {
		p.Problem(w, r, problem)
		return
	}
	switch head.Tab {
	case testsTab:
		p.repoTests(w, r, head)
	case insightsTab:
		p.repoInsights(w, r, head)
	case deploymentsTab:
		p.repoDeployments(w, r, head)
	case schedulesTab:
		p.repoSchedules(w, r, head)
	default:
		p.repoOverview(w, r, head)
	}
}

// overviewPage is the data for repo.html.
type overviewPage struct {
	Head     repoHead
	RefLists []refList
	AllRefs  bool // the user asked for the long lists
	Recent   []buildRow
}

func (p *Pages) repoOverview(w http.ResponseWriter, r *http.Request, head repoHead) {
	v := overviewPage{Head: head}
	if err := p.loadBuilds(r, &v); err != nil {
		p.fail(w, r, err)
		return
	}
	p.page(w, r, "repo", head.title(), v)
}

func (p *Pages) repoSchedules(w http.ResponseWriter, r *http.Request, head repoHead) {
	schedules, err := listAll[api.Schedule](p, r, "schedules", url.Values{"repo": {head.Name}})
	if err != nil {
		p.fail(w, r, err)
		return
	}
	p.page(w, r, "repo_schedules", head.title(), struct {
		Head      repoHead
		Schedules []api.Schedule
	}{head, schedules})
}

// refList is the list of a repository's branches or pull requests.
type refList struct {
	api.RefList
	Kind         api.RefKind
	Title, Empty string
}

// Numbers of rows on a repository's page.
const (
	recentBuilds = 10
	shortRefList = 8
	longRefList  = 200 // with ?all
)

// loadBuilds fetches the repository's recent builds, and its branches and pull requests with their latest builds.
func (p *Pages) loadBuilds(r *http.Request, v *overviewPage) error {
	for b := range api.FindBuilds(r.Context(), api.BuildFilter{Repo: v.Head.Name}, 0) {
		v.Recent = append(v.Recent, newBuildRow(r, b, ""))
		if len(v.Recent) == recentBuilds {
			break
		}
	}
	limit := shortRefList
	if v.AllRefs = r.URL.Query().Has("all"); v.AllRefs {
		limit = longRefList
	}
	v.RefLists = []refList{
		{Kind: api.KindBranch, Title: "Branches", Empty: "No branch of the remote has been built."},
		{Kind: api.KindPullRequest, Title: "Pull requests", Empty: "No pull request has been built."},
	}
	for i, list := range v.RefLists {
		q := url.Values{"repo": {v.Head.Name}, "kind": {string(list.Kind)}, "limit": {strconv.Itoa(limit)}}
		if err := p.read(r, "/refs", q, &v.RefLists[i].RefList); err != nil {
			return err
		}
	}
	return nil
}

// read decodes the response of a GET route of the API into out. The response is at least as new as the page's state.
func (p *Pages) read(r *http.Request, path string, query url.Values, out any) error {
	query.Set("index", strconv.FormatUint(api.StateOf(r.Context()).Index(), 10))
	_, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: prefix + path + "?" + query.Encode()}, out)
	return err
}

// deliveries returns the incoming webhooks, or nil if the user may not see them.
func (p *Pages) deliveries(r *http.Request, query url.Values) *api.DeliveryList {
	var list api.DeliveryList
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: prefix + "/hooks?" + query.Encode()}, &list); err != nil {
		return nil
	}
	return &list
}
