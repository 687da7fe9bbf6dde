package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// Repo summarizes the build history of a repository.
type Repo struct {
	Name   string        `json:"name" example:"acme/api"`
	Newest Build         `json:"newest" doc:"Its newest build"`
	Builds int           `json:"builds" doc:"How many it has had, of the newest 10,000 that are looked at"`
	Passed int           `json:"passed_percent" doc:"How many in a hundred of the trend's builds have passed"`
	Usual  time.Duration `json:"usual,omitempty" doc:"How long one usually takes that passes, in nanoseconds: the middle of the trend's; absent where none has passed"`
	Trend  Trend         `json:"trend" doc:"Its newest builds that have passed or failed, from the newest on: 30 in a list, 120 of a single repository"`
	Slow   []RepoTest    `json:"slowest_tests,omitempty" doc:"Of the trend's builds; with a single repository only"`
	Flaky  []RepoTest    `json:"flaky_tests,omitempty" doc:"Those that failed and passed at the same commit; with a single repository only"`

	Webhooks []ForgeHook `json:"webhooks,omitempty" doc:"Where its forge is to send pushes and pull requests; with a single repository only"`
	Badge    string      `json:"badge,omitempty" doc:"The address of its badge; with a single repository only"`
}

// Trend lists builds that passed, failed or errored, newest first.
type Trend []TrendBuild

// TrendBuild is the result of one build in a Trend.
type TrendBuild struct {
	Build   fsm.BuildID   `json:"build"`
	Status  fsm.Status    `json:"status" enum:"passed,failed,errored"`
	Took    time.Duration `json:"took" doc:"Nanoseconds"`
	EndedAt time.Time     `json:"ended_at"`
}

// RepoTest is a slow or flaky test of a repository.
type RepoTest struct {
	Suite string        `json:"suite,omitempty"`
	Name  string        `json:"name"`
	Time  time.Duration `json:"time" doc:"The longest that it took, in nanoseconds"`
	Times int           `json:"times" doc:"How often it was among the slowest of a job, or flaky"`
	Build fsm.BuildID   `json:"build" doc:"The newest build where it was"`
}

const (
	listTrendLen = 30  // builds per repository in a list
	repoTrendLen = 120 // builds for a single repository
)

// Passed returns the percentage of builds that passed, or 0 if t is empty.
func (t Trend) Passed() int {
	passed := 0
	for _, b := range t {
		if b.Status == fsm.Passed {
			passed++
		}
	}
	return 100 * passed / max(1, len(t))
}

// medianDuration returns the median duration of the passed builds, or 0 if there are none.
func (t Trend) medianDuration() time.Duration {
	var all []time.Duration
	for _, b := range t {
		if b.Status == fsm.Passed {
			all = append(all, b.Took)
		}
	}
	if len(all) == 0 {
		return 0
	}
	return median(all)
}

func repoView(p *repoHistory) Repo {
	v := Repo{Name: p.newest.Commit.Repo, Newest: buildView(p.newest), Builds: p.builds, Trend: Trend{}}
	for _, b := range p.ended {
		v.Trend = append(v.Trend, TrendBuild{Build: b.ID, Status: b.Status, Took: buildDuration(b), EndedAt: b.EndedAt})
	}
	v.Passed, v.Usual = v.Trend.Passed(), v.Trend.medianDuration()
	return v
}

// ReposOf returns the repositories that the caller may see, most recently built first.
func ReposOf(ctx context.Context) []Repo {
	var all []Repo
	for _, p := range repoHistories(BuildsOf(ctx, 0), listTrendLen) {
		all = append(all, repoView(p))
	}
	return all
}

// RepoOf returns one repository that the caller may see, with its slowest and flaky tests.
func RepoOf(ctx context.Context, name string) (Repo, *Problem) {
	builds := func(yield func(*fsm.Build) bool) {
		for b := range BuildsOf(ctx, 0) {
			if b.Commit.Repo == name && !yield(b) {
				return
			}
		}
	}
	found := repoHistories(builds, repoTrendLen)
	if len(found) == 0 {
		return Repo{}, problem(http.StatusNotFound, CodeNotFound, "no build of a repository %.100q is known: its first one brings it; the page /repos has the address for its webhook", name)
	}
	v := repoView(found[0])
	v.Slow, v.Flaky = notableTests(stateOf(ctx), found[0].ended)
	return v, nil
}

// repoHandler serves build statistics by repository.
type repoHandler struct {
	address publicAddress
}

func (h *repoHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-repos", Method: http.MethodGet, Path: prefix + "/repos", Tags: []string{"repositories"},
		Summary: "List repositories by name, with how their builds went", Middlewares: reg.withETag(fromState),
	}, h.listRepos)
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-repo", Method: http.MethodGet, Path: prefix + "/repos/{repo...}", Tags: []string{"repositories"},
		Summary: "Show how a repository's builds went, with its slowest and flaky tests", Middlewares: reg.withETag(fromStateAndNode),
	}, h.showRepo)
}

type repoList struct {
	Body struct {
		Repos []Repo `json:"repos"`
		Next  string `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

func (h *repoHandler) listRepos(ctx context.Context, in *struct {
	ReadInput
	PageInput
},
) (out *repoList, err error) {
	out = &repoList{}
	out.Body.Repos, out.Body.Next, err = pageOf(ReposOf(ctx), in.PageInput, func(v Repo) string { return v.Name })
	return out, err
}

func (h *repoHandler) showRepo(ctx context.Context, in *struct {
	ReadInput
	OriginInput
	Repo string `path:"repo" example:"acme/api" doc:"Its name; a slash in it may be written as it is, or as %2F"`
},
) (*struct{ Body Repo }, error) {
	v, prob := RepoOf(ctx, in.Repo)
	if prob != nil {
		return nil, prob
	}
	base := h.address.forOrigin(in.origin)
	v.Webhooks, v.Badge = ForgeHookURLs(base), BadgeURL(base, v.Name)
	return &struct{ Body Repo }{v}, nil
}
