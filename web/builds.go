package web

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

const (
	pageBuilds = 50
	pageRepos  = 50 // repository names suggested in the filter
)

// buildFilter selects the builds on the builds page.
type buildFilter struct {
	api.BuildFilter
	before fsm.BuildID
}

func parseFilter(r *http.Request) (buildFilter, *api.Problem) {
	q := r.URL.Query()
	get := func(key string) string { return strings.TrimSpace(q.Get(key)) }
	f := buildFilter{BuildFilter: api.BuildFilter{
		Repo: get("repo"), Branch: get("branch"), Status: fsm.Status(get("status")), Event: fsm.Event(get("event")),
		Author: get("author"), Text: get("q"), Workflow: get("workflow"),
	}}
	f.PullRequests = f.Branch != ""
	if f.Status != "" && !slices.Contains(api.BuildStatuses, f.Status) {
		return f, newProblem(http.StatusUnprocessableEntity, api.CodeInvalid,
			"status: unknown value %q; valid values: %v", f.Status, api.BuildStatuses)
	}
	if f.Event != "" && !slices.Contains(api.BuildEvents, f.Event) {
		return f, newProblem(http.StatusUnprocessableEntity, api.CodeInvalid,
			"event: unknown value %q; valid values: %v", f.Event, api.BuildEvents)
	}
	before, _ := strconv.ParseUint(q.Get("before"), 10, 64) // an invalid number gives 0, the first page
	f.before = fsm.BuildID(before)
	return f, nil
}

// olderURL returns the URL of the page of builds older than id.
func (f buildFilter) olderURL(id fsm.BuildID) string {
	q := url.Values{"before": {strconv.FormatUint(uint64(id), 10)}}
	for key, value := range map[string]string{
		"repo": f.Repo, "branch": f.Branch, "status": string(f.Status), "event": string(f.Event), "author": f.Author, "q": f.Text,
		"workflow": f.Workflow,
	} {
		if value != "" {
			q.Set(key, value)
		}
	}
	return "/?" + q.Encode()
}

func (p *Pages) builds(w http.ResponseWriter, r *http.Request) {
	filter, problem := parseFilter(r)
	if problem != nil {
		p.Problem(w, r, problem)
		return
	}
	data := struct {
		Builds   []buildRow
		Badge    *workflowBadge
		Older    string
		Filter   buildFilter
		Filtered bool
		Statuses []fsm.Status
		Kinds    []fsm.Event
		Repos    []string
		Events   string
	}{Filter: filter, Filtered: filter != buildFilter{}, Statuses: api.BuildStatuses, Kinds: api.BuildEvents, Events: prefix + "/builds/events"}
	data.Repos = api.RepoNames(r.Context(), pageRepos)
	for b := range api.FindBuilds(r.Context(), filter.BuildFilter, filter.before) {
		if len(data.Builds) == pageBuilds {
			data.Older = filter.olderURL(data.Builds[pageBuilds-1].ID)
			break
		}
		data.Builds = append(data.Builds, newBuildRow(r, b, filter.Workflow))
	}
	data.Badge = p.newWorkflowBadge(r, filter.BuildFilter, data.Builds)
	p.page(w, r, "builds", "Builds", data)
}
