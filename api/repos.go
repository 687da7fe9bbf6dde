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
	Newest Build         `json:"newest" doc:"Latest build; its id is 0 if the repository has no builds"`
	Builds int           `json:"builds" doc:"Number of builds, counted among the latest 10,000 builds"`
	Passed int           `json:"passed_percent" doc:"Percentage of the builds in trend that passed"`
	Usual  time.Duration `json:"usual,omitempty" doc:"Median duration of the passed builds in trend, in nanoseconds; absent if none passed"`
	Trend  Trend         `json:"trend" doc:"Latest builds that passed, failed or errored, newest first: 30 in a list, 120 for a single repository"`
	Slow   []RepoTest    `json:"slowest_tests,omitempty" doc:"Slowest tests of the builds in trend; only for a single repository"`
	Flaky  []RepoTest    `json:"flaky_tests,omitempty" doc:"Tests that both failed and passed at the same commit; only for a single repository"`

	RepoRecord

	Webhooks []ForgeHook `json:"webhooks,omitempty" doc:"URLs to which a forge should send push and pull request events; only for a single repository"`
	Badge    string      `json:"badge,omitempty" doc:"URL of the status badge; only for a single repository"`
}

// Trend lists builds that passed, failed or errored, newest first.
type Trend []TrendBuild

// TrendBuild is the result of one build in a Trend.
type TrendBuild struct {
	Build   fsm.BuildID   `json:"build"`
	Status  fsm.Status    `json:"status" enum:"passed,failed,errored"`
	Took    time.Duration `json:"took" doc:"Duration in nanoseconds"`
	EndedAt time.Time     `json:"ended_at"`
}

// RepoTest is a slow or flaky test of a repository.
type RepoTest struct {
	Suite string        `json:"suite,omitempty"`
	Name  string        `json:"name"`
	Time  time.Duration `json:"time" doc:"Longest duration, in nanoseconds"`
	Times int           `json:"times" doc:"How often the test was among the slowest of a job, or was flaky"`
	Build fsm.BuildID   `json:"build" doc:"Latest build in which the test was slow or flaky"`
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

func repoView(history *repoHistory) Repo {
	v := Repo{Name: history.newest.Commit.Repo, Newest: buildView(history.newest), Builds: history.builds, Trend: Trend{}}
	for _, b := range history.ended {
		v.Trend = append(v.Trend, TrendBuild{Build: b.ID, Status: b.Status, Took: buildDuration(b), EndedAt: b.EndedAt})
	}
	v.Passed, v.Usual = v.Trend.Passed(), v.Trend.medianDuration()
	return v
}

// ReposOf returns the repositories that the caller may see, most recently built first.
func ReposOf(ctx context.Context) []Repo {
	var all []Repo
	for _, history := range repoHistories(BuildsOf(ctx, 0), listTrendLen) {
		all = append(all, repoView(history))
	}
	return withRecords(ctx, all)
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
		return repoWithoutBuilds(ctx, name)
	}
	v := repoView(found[0])
	v.RepoRecord = repoRecord(stateOf(ctx), name)
	v.Slow, v.Flaky = notableTests(stateOf(ctx), found[0].ended)
	return v, nil
}

// repoHandler serves build statistics by repository.
type repoHandler struct {
	address publicAddress
	opener  Opener
}

func (h *repoHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-repos", Method: http.MethodGet, Path: prefix + "/repos", Tags: []string{"repositories"},
		Summary: "List repositories by name, with build statistics", Middlewares: reg.withETag(fromState),
	}, h.listRepos)
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-repo", Method: http.MethodGet, Path: prefix + "/repos/{repo...}",
		Tags:        []string{"repositories"},
		Summary:     "Get the build statistics of a repository, with its slowest and flaky tests",
		Middlewares: reg.withETag(fromStateAndNode),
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
	Repo string `path:"repo" example:"acme/api" doc:"Repository name; a slash can be written literally or as %2F"`
},
) (*struct{ Body Repo }, error) {
	v, prob := h.details(ctx, in.Repo, in.origin)
	if prob != nil {
		return nil, prob
	}
	return &struct{ Body Repo }{v}, nil
}
