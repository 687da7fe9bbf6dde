package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/insights"
)

// Repo summarizes the build history of a repository.
type Repo struct {
	Name   string        `json:"name" example:"acme/api"`
	Newest Build         `json:"newest" doc:"Latest build, ignoring those in which nothing ran unless there is no other; its id is 0 if the repository has no builds"`
	Builds int           `json:"builds" doc:"Number of builds that are kept"`
	Passed int           `json:"passed_percent" doc:"Percentage of the builds in trend that passed"`
	Usual  time.Duration `json:"usual,omitempty" doc:"Median duration of the passed builds in trend, in nanoseconds; absent if none passed"`
	Trend  Trend         `json:"trend" doc:"Latest builds whose result is passed, failed or errored, newest first: 30 in a list, 120 for a single repository"`
	Slow   []RepoTest    `json:"slowest_tests,omitempty" doc:"Slowest tests in the last 100 builds, without forks, and without narwhal push if there are other builds; only for a single repository"`
	Flaky  []RepoTest    `json:"flaky_tests,omitempty" doc:"Tests that both failed and passed at the same commit in those builds, highest cost first; only for a single repository"`

	Headline *Headline `json:"headline,omitempty" doc:"Status of the default branch; absent if the repository has no builds"`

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
	Took    time.Duration `json:"took" doc:"Duration without waits for approval, in nanoseconds"`
	EndedAt time.Time     `json:"ended_at" doc:"For a build that awaits approval, the start of the wait"`
}

// RepoTest is a slow or flaky test of a repository.
type RepoTest struct {
	Suite string        `json:"suite,omitempty"`
	Name  string        `json:"name"`
	Time  time.Duration `json:"time" doc:"Longest duration, in nanoseconds"`
	Times int           `json:"times" doc:"How often the test was among the slowest of a job, or was flaky"`
	Build fsm.BuildID   `json:"build" doc:"Latest build in which the test was slow or flaky"`

	Median time.Duration `json:"median,omitempty" doc:"Median duration of a slow test's passed runs, in nanoseconds; only in GET /tests"`
	Cost   int           `json:"cost,omitempty" doc:"Number of builds in which this flaky test failed, and which failed only because of flaky tests"`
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
	return insights.Median(all)
}

func repoView(ctx context.Context, stats *history.RepoStats) Repo {
	v := Repo{Name: stats.Newest.Repo, Builds: stats.Builds, Trend: make(Trend, 0, len(stats.Trend))}
	if b, ok := historyOf(ctx).Build(stats.Newest); ok { // otherwise HistoryProblem reports the failure
		v.Newest = buildView(stateOf(ctx), b)
	}
	for _, r := range stats.Trend {
		v.Trend = append(v.Trend, TrendBuild{Build: r.ID, Status: r.Status, Took: r.Took, EndedAt: r.EndedAt})
	}
	v.Headline = headlineOf(ctx, v.Name)
	v.Passed, v.Usual = v.Trend.Passed(), v.Trend.medianDuration()
	return v
}

// ReposOf returns the repositories that the caller may see, most recently built first.
func ReposOf(ctx context.Context) []Repo {
	var all []Repo
	for _, stats := range historyOf(ctx).Stats(callerOf(ctx).CanSee, listTrendLen) {
		all = append(all, repoView(ctx, stats))
	}
	slices.SortFunc(all, func(a, b Repo) int { return cmp.Compare(b.Newest.ID, a.Newest.ID) })
	return withRecords(ctx, all)
}

// RepoOf returns one repository that the caller may see, with its slowest and flaky tests.
func RepoOf(ctx context.Context, name string) (Repo, *Problem) {
	v, p := RepoSummaryOf(ctx, name)
	if v.Builds > 0 {
		tests := testHistoryOf(ctx).Read(name, "", 0)
		if tests.Len() == 0 { // like the badge, use uploads if there are no other builds
			tests = testHistoryOf(ctx).ReadUploads(name)
		}
		v.Slow, v.Flaky = repoTests(tests.Slow(), maxTests), repoTests(tests.Flaky(), maxTests)
	}
	return v, p
}

// RepoSummaryOf is RepoOf without the tests, for which it would have to read the jobs of 100 builds.
func RepoSummaryOf(ctx context.Context, name string) (Repo, *Problem) {
	wanted := func(repo string) bool { return repo == name && callerOf(ctx).CanSee(repo) }
	stats, ok := historyOf(ctx).Stats(wanted, repoTrendLen)[name]
	if !ok {
		return repoWithoutBuilds(ctx, name)
	}
	v := repoView(ctx, stats)
	v.RepoRecord = repoRecord(ctx, name)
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
