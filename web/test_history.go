package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// testURL returns the URL of a test's page.
func testURL(repo, suite, name string) string {
	return testsURL(repo, url.Values{"suite": {suite}, "test": {name}})
}

// testsURL returns the URL of a repository's tab "tests" with the parameters that are not empty.
func testsURL(repo string, params url.Values) string {
	q := url.Values{"tab": {testsTab.ID}}
	for name := range params {
		if value := params.Get(name); value != "" {
			q.Set(name, value)
		}
	}
	return repoURL(repo) + "?" + q.Encode()
}

// allBranches is the value of the parameter "branch" that selects all branches and pull requests.
const allBranches = "*"

// testScope is the part of a repository's builds that a page of tests describes.
type testScope struct {
	Head       repoHead
	Branch     string // the parameter; empty for the default branch
	Ref        string // empty for all branches
	DefaultRef string
	suite      string
	test       string
}

// Choices returns the links that select the default branch, the current branch, and all branches.
func (s testScope) Choices() (choices []branchChoice) {
	add := func(text, branch, ref string) {
		to := testsURL(s.Head.Name, url.Values{"suite": {s.suite}, "test": {s.test}, "branch": {branch}})
		choices = append(choices, branchChoice{link{to, text}, ref == s.Ref})
	}
	add(s.RefName(s.DefaultRef), "", s.DefaultRef)
	if s.Ref != "" && s.Ref != s.DefaultRef {
		add(s.RefName(s.Ref), s.Branch, s.Ref)
	}
	add("All branches", allBranches, "")
	return choices
}

type branchChoice struct {
	link
	Current bool
}

// RefName returns the name of a branch, a tag or a pull request, or describes all refs if ref is empty.
func (testScope) RefName(ref string) string {
	for _, prefix := range []string{"refs/pull/", "refs/merge-requests/"} {
		if rest, ok := strings.CutPrefix(ref, prefix); ok {
			number, _, _ := strings.Cut(rest, "/")
			return "pull request #" + number
		}
	}
	return cmp.Or(refName(ref), "all branches and pull requests")
}

// TestURL returns the URL of a test's page in this scope.
func (s testScope) TestURL(suite, name string) string {
	return testsURL(s.Head.Name, url.Values{"suite": {suite}, "test": {name}, "branch": {s.Branch}})
}

// repoTestsPage is the data for repo_tests.html.
type repoTestsPage struct {
	testScope
	Tests api.RepoTests
}

// repoTests serves the tab "tests", or the page of the test that the request names.
func (p *Pages) repoTests(w http.ResponseWriter, r *http.Request, head repoHead) {
	params, state := r.URL.Query(), api.StateOf(r.Context())
	scope := testScope{Head: head, Branch: params.Get("branch"), DefaultRef: state.DefaultRef(head.Name)}
	q := url.Values{"repo": {head.Name}, "branch": {scope.Branch}, "index": {strconv.FormatUint(state.Index(), 10)}}
	if params.Get("test") != "" {
		p.repoTest(w, r, scope, q)
		return
	}
	v := repoTestsPage{testScope: scope}
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: prefix + "/tests?" + q.Encode()}, &v.Tests); err != nil {
		p.fail(w, r, err)
		return
	}
	v.Ref = v.Tests.Ref
	p.page(w, r, "repo_tests", head.title(), v)
}

// repoTestPage is the data for repo_test.html.
type repoTestPage struct {
	testScope
	Test   api.TestHistory
	Before string // the cursor
	Charts []testChart
}

// repoTest serves the page of a test. q selects the scope's builds in the API.
func (p *Pages) repoTest(w http.ResponseWriter, r *http.Request, scope testScope, q url.Values) {
	params := r.URL.Query()
	v := repoTestPage{testScope: scope, Before: params.Get("before")}
	q.Set("suite", strings.TrimSpace(params.Get("suite")))
	q.Set("name", strings.TrimSpace(params.Get("test")))
	q.Set("cursor", v.Before)
	call := api.Call{Method: http.MethodGet, Path: prefix + "/tests/history?" + q.Encode()}
	if _, err := p.api.Do(r, call, &v.Test); err != nil {
		p.fail(w, r, err)
		return
	}
	v.Ref, v.suite, v.test, v.Charts = v.Test.Ref, v.Test.Suite, v.Test.Name, drawTestCharts(v.Test.Results)
	p.page(w, r, "repo_test", v.Test.Name+" · "+scope.Head.Name, v)
}

// OnRef returns the URL of the test's page for another ref.
func (v repoTestPage) OnRef(ref string) string {
	branch := cmp.Or(fsm.Commit{Ref: ref}.Branch(), ref)
	return testsURL(v.Head.Name, url.Values{"suite": {v.suite}, "test": {v.test}, "branch": {branch}})
}

// Older returns the URL of the next page.
func (v repoTestPage) Older() string {
	return v.TestURL(v.suite, v.test) + "&before=" + url.QueryEscape(v.Test.Next)
}

// shownResults is the number of results that a test's page shows unfolded.
const shownResults = 12

// resultTable is the data for the template test-results.
type resultTable struct {
	Page    repoTestPage
	Results []api.TestResult
	ShowRef bool
}

// Latest returns the table of the first results.
func (v repoTestPage) Latest() resultTable {
	return resultTable{v, v.Test.Results[:min(len(v.Test.Results), shownResults)], v.Ref == ""}
}

// Earlier returns the table of the results after Latest.
func (v repoTestPage) Earlier() resultTable {
	return resultTable{v, v.Test.Results[min(len(v.Test.Results), shownResults):], v.Ref == ""}
}

// Others returns the table of the latest results on other refs.
func (v repoTestPage) Others() resultTable { return resultTable{v, v.Test.Others, true} }

// testChart shows a test's runs in one job, oldest first. Each has a bar for its duration above a cell for its result,
// so that a failure is visible however short it was.
type testChart struct {
	Job         string
	Width       int
	Longest     time.Duration
	Runs        []testChartRun
	Description string
}

type testChartRun struct {
	X, Y, Height int
	Class, Title string
}

// Dimensions of a testChart. The template has the height of the cells.
const (
	testRunStep     = 10
	testChartHeight = 48
	testChartSlots  = 30 // minimum width in runs; the chart is stretched
)

// drawTestCharts returns a chart for each job, sorted by name. results are ordered newest first.
func drawTestCharts(results []api.TestResult) (charts []testChart) {
	byJob := make(map[string][]api.TestResult)
	for _, r := range slices.Backward(results) {
		byJob[r.Group] = append(byJob[r.Group], r)
	}
	for job, runs := range byJob {
		charts = append(charts, drawTestChart(job, runs))
	}
	slices.SortFunc(charts, func(a, b testChart) int { return cmp.Compare(a.Job, b.Job) })
	return charts
}

func drawTestChart(job string, runs []api.TestResult) testChart {
	slots, failed := max(len(runs), testChartSlots), 0
	c := testChart{Job: job, Width: slots * testRunStep}
	for _, r := range runs {
		c.Longest = max(c.Longest, r.Time)
	}
	for i, r := range runs {
		run := testChartRun{
			X: i * testRunStep, Class: r.Status,
			Title: fmt.Sprintf("#%d %s", r.Job.Build, strings.ReplaceAll(r.Status, "_", " ")),
		}
		if r.Time > 0 {
			run.Height = max(1, int(testChartHeight*r.Time.Seconds()/c.Longest.Seconds()))
			run.Title += ", " + formatDuration(r.Time)
		}
		if r.Status == string(fsm.Failed) {
			failed++
		}
		run.Y = testChartHeight - run.Height
		c.Runs = append(c.Runs, run)
	}
	c.Description = fmt.Sprintf("%d of %d failed", failed, len(runs))
	return c
}
