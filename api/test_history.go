package api

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history/testhistory"
	"github.com/codepr/narwhal/internal/insights"
	"github.com/codepr/narwhal/internal/job/testresult"
	"github.com/codepr/narwhal/internal/lib/display"
)

// RepoTests lists the failing, flaky and slow tests of a branch.
type RepoTests struct {
	Ref         string        `json:"ref,omitempty" doc:"Absent if the lists are of all branches"`
	Builds      int           `json:"builds" doc:"Number of builds that were read, at most 100"`
	Failing     []TestFailure `json:"failing" doc:"At most 50 tests whose latest result is a failure, those that began last first. Empty for all branches"`
	MoreFailing bool          `json:"more_failing,omitempty" doc:"More tests fail than are listed"`
	Flaky       []RepoTest    `json:"flaky" doc:"At most 50 flaky tests, those with the highest cost first"`
	Slow        []RepoTest    `json:"slowest" doc:"The 10 tests with the longest durations"`
}

// TestHistory holds the results of one test on a branch.
type TestHistory struct {
	Suite   string        `json:"suite,omitempty"`
	Name    string        `json:"name"`
	Ref     string        `json:"ref,omitempty" doc:"Absent if the results are of all branches"`
	Builds  int           `json:"builds" doc:"Number of builds that were read, at most 100"`
	Failing []TestFailure `json:"failing" doc:"Empty unless the latest result in a job is a failure"`
	Flaky   *RepoTest     `json:"flaky,omitempty" doc:"Absent unless the test was flaky in these builds"`
	Median  time.Duration `json:"median,omitempty" doc:"Median duration of the passed runs, in nanoseconds"`
	Results []TestResult  `json:"results" doc:"Newest build first"`
	Others  []TestResult  `json:"other_refs" doc:"The latest result on each other branch and pull request in the repository's last 100 builds, without forks; only on the first page"`
	Next    string        `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
}

// TestResult is the result of a test in one attempt.
type TestResult struct {
	Job       fsm.JobID     `json:"job"`
	JobName   string        `json:"job_name"`
	Group     string        `json:"job_group" doc:"The job's name without its shard"`
	Attempt   int           `json:"attempt"`
	Status    string        `json:"status" enum:"passed,failed,not_failed" doc:"not_failed: the job reused a result, or its report had no room to record a pass"`
	Flaky     bool          `json:"flaky,omitempty" doc:"The test both failed and passed at this commit"`
	Time      time.Duration `json:"time,omitempty" doc:"Duration in nanoseconds, within 4 %; absent if it is unknown"`
	Text      string        `json:"text,omitempty" doc:"Start of the failure message, as one line"`
	EndedAt   time.Time     `json:"ended_at"`
	Ref       string        `json:"ref"`
	SHA       string        `json:"sha"`
	Message   string        `json:"message,omitempty" doc:"The commit's message"`
	Author    string        `json:"author,omitempty"`
	CommitURL string        `json:"commit_url,omitempty" doc:"The commit's page at the forge"`
}

// TestFailure is a test whose latest result on a branch is a failure.
type TestFailure struct {
	Suite    string      `json:"suite,omitempty"`
	Name     string      `json:"name"`
	Jobs     []string    `json:"jobs" doc:"The jobs in which it began to fail in the same build, without their shards"`
	Text     string      `json:"text,omitempty" doc:"The latest failure message"`
	Builds   int         `json:"builds" doc:"Number of builds in which it has failed since first"`
	Latest   TestResult  `json:"latest"`
	First    TestResult  `json:"first" doc:"The first failure after last_pass"`
	LastPass *TestResult `json:"last_pass,omitempty" doc:"Absent if the builds that were read have none; it may have begun to fail earlier"`
	Untested int         `json:"untested,omitempty" doc:"Number of commits between last_pass and first whose builds have no result for the test"`
}

const (
	maxListedTests = 50  // failing or flaky ones in RepoTests
	maxTests       = 10  // slow ones, and flaky ones in Repo
	maxTestResults = 300 // on a page, which ends with the build that reaches this number
	maxResultText  = 200
	allBranches    = "*" // no branch can have this name
)

func registerTestHistory(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-tests", Method: http.MethodGet, Path: prefix + "/tests", Tags: []string{"repositories"},
		Summary: "List the failing, flaky and slowest tests of a branch", Middlewares: reg.withETag(fromState),
	}, listTests)
	huma.Register(reg.api, huma.Operation{
		OperationID: "test-history", Method: http.MethodGet, Path: prefix + "/tests/history",
		Tags:    []string{"repositories"},
		Summary: "Get a test's results across builds, and the commit at which it began to fail",
		Description: "A test without results has empty lists. " +
			"On a later page, everything describes the builds before the cursor.",
		Middlewares: reg.withETag(fromState),
	}, testHistory)
}

// testsRef returns the ref that a request's branch selects, or "" for all.
func testsRef(ctx context.Context, repo, branch string) (string, *Problem) {
	if p := checkRepoExists(ctx, repo); p != nil {
		return "", p
	}
	switch {
	case branch == "":
		return stateOf(ctx).DefaultRef(repo), nil
	case branch == allBranches:
		return "", nil
	case strings.HasPrefix(branch, "refs/"):
		return branch, nil
	}
	return "refs/heads/" + branch, nil
}

func listTests(ctx context.Context, in *struct {
	ReadInput
	Repo   string `query:"repo" required:"true" minLength:"1" maxLength:"1024" example:"acme/api"`
	Branch string `query:"branch" maxLength:"1024" doc:"A branch, a full ref such as refs/pull/7/head, or * for all without forks. The default is the default branch"`
},
) (*struct{ Body RepoTests }, error) {
	ref, p := testsRef(ctx, in.Repo, in.Branch)
	if p != nil {
		return nil, p
	}
	w := testHistoryOf(ctx).Read(in.Repo, ref, 0)
	failing, more := w.Failing(func(testresult.Test) bool { return true }, maxListedTests)
	out := RepoTests{
		Ref: ref, Builds: w.Len(), Failing: testFailures(failing), MoreFailing: more,
		Flaky: repoTests(w.Flaky(), maxListedTests), Slow: repoTests(w.Slow(), maxTests),
	}
	for i, t := range out.Slow {
		out.Slow[i].Median = medianTestTime(w.Results(testresult.New(t.Suite, t.Name)))
	}
	return &struct{ Body RepoTests }{out}, nil
}

type testHistoryInput struct {
	ReadInput
	Repo   string `query:"repo" required:"true" minLength:"1" maxLength:"1024" example:"acme/api"`
	Branch string `query:"branch" maxLength:"1024" doc:"As in GET /tests"`
	Suite  string `query:"suite" maxLength:"256" doc:"It may be omitted if only one suite has a failed, flaky or slow test with this name"`
	Name   string `query:"name" required:"true" minLength:"1" maxLength:"256" example:"TestLogin"`
	Cursor string `query:"cursor" maxLength:"20" doc:"The next of the previous page"`
}

func testHistory(ctx context.Context, in *testHistoryInput) (*struct{ Body TestHistory }, error) {
	ref, p := testsRef(ctx, in.Repo, in.Branch)
	if p != nil {
		return nil, p
	}
	before, err := PageInput{Cursor: in.Cursor}.number()
	if err != nil {
		return nil, err
	}
	reader := testHistoryOf(ctx)
	w, others := reader.Read(in.Repo, ref, fsm.BuildID(before)), &testhistory.Window{}
	if ref != "" && before == 0 {
		others = reader.Read(in.Repo, "", 0)
	}
	test, p := findTest(in.Suite, in.Name, w, others)
	if p != nil {
		return nil, p
	}
	results := w.Results(test)
	failing, _ := w.Failing(func(t testresult.Test) bool { return t == test }, maxListedTests)
	out := TestHistory{
		Suite: test.Suite, Name: test.Name, Ref: ref, Builds: w.Len(), Failing: testFailures(failing),
		Median: medianTestTime(results), Others: latestOfOtherRefs(others.Results(test), ref),
	}
	flaky := slices.DeleteFunc(w.Flaky(), func(s *testhistory.Stats) bool { return s.Test != test })
	if len(flaky) > 0 {
		out.Flaky = &repoTests(flaky, 1)[0]
	}
	out.Results, out.Next = pageOfResults(w, results)
	return &struct{ Body TestHistory }{out}, nil
}

// findTest returns the test that a request names. Without a suite, that is the test without one if it has a result,
// and otherwise the only one with this name in the first window that has any.
func findTest(suite, name string, windows ...*testhistory.Window) (testresult.Test, *Problem) {
	test := testresult.New(suite, name)
	if suite != "" || slices.ContainsFunc(windows, func(w *testhistory.Window) bool { return len(w.Results(test)) > 0 }) {
		return test, nil
	}
	for _, w := range windows {
		switch suites := w.Suites(name); {
		case len(suites) == 1:
			return testresult.New(suites[0], name), nil
		case len(suites) > 1:
			return test, problem(http.StatusUnprocessableEntity, CodeInvalid,
				"suite: %d suites have a test named %q: name one of them, such as %q or %q",
				len(suites), name, suites[0], suites[1])
		}
	}
	return test, nil
}

// pageOfResults returns the results of the first builds of a window, and the cursor of the builds after those.
func pageOfResults(w *testhistory.Window, all []testhistory.Result) (page []TestResult, next string) {
	page = []TestResult{}
	for i, r := range all {
		if i >= maxTestResults && r.Build != all[i-1].Build {
			return page, strconv.FormatUint(uint64(all[i-1].Build.ID), 10)
		}
		page = append(page, testResult(r))
	}
	if w.Older && w.Len() > 0 {
		next = strconv.FormatUint(uint64(w.Oldest()), 10)
	}
	return page, next
}

// latestOfOtherRefs returns a result from the newest build of each ref but one. It prefers a job in which the test
// failed last.
func latestOfOtherRefs(all []testhistory.Result, except string) []TestResult {
	latest, index := []TestResult{}, make(map[string]int)
	for n, r := range all {
		i, seen := index[r.Build.Commit.Ref]
		switch {
		case r.Build.Commit.Ref == except, n > 0 && r.Job == all[n-1].Job:
		case !seen:
			index[r.Build.Commit.Ref], latest = len(latest), append(latest, testResult(r))
		case r.Status == testresult.Failed && latest[i].Job.Build == r.Build.ID:
			latest[i] = testResult(r)
		}
	}
	return latest
}

func testResult(r testhistory.Result) TestResult {
	c := &r.Build.Commit
	return TestResult{
		Job: r.Job.ID, JobName: r.Job.Name, Group: r.Group, Attempt: r.Attempt.N, Status: string(r.Status), Flaky: r.Flaky,
		Time: r.Time, Text: display.Line(r.Text, maxResultText), EndedAt: r.Attempt.EndedAt,
		Ref: c.Ref, SHA: c.SHA, Message: c.Message, Author: c.Author, CommitURL: ForgeLinksOf(*c).Commit,
	}
}

func testFailures(all []testhistory.Failure) []TestFailure {
	list := []TestFailure{}
	for _, f := range all {
		v := TestFailure{
			Suite: f.Suite, Name: f.Name, Jobs: f.Jobs, Text: f.Latest.Text, Builds: f.Builds,
			Latest: testResult(f.Latest), First: testResult(f.First), Untested: f.Untested,
		}
		if f.LastPass.Build != nil {
			v.LastPass = new(testResult(f.LastPass))
		}
		list = append(list, v)
	}
	return list
}

func repoTests(all []*testhistory.Stats, limit int) []RepoTest {
	list := []RepoTest{}
	for _, s := range all[:min(len(all), limit)] {
		list = append(list, RepoTest{
			Suite: s.Suite, Name: s.Name, Time: s.Longest, Times: s.Times, Build: s.Latest, Cost: s.Cost,
		})
	}
	return list
}

// medianTestTime returns the median of the known durations of the passed runs, or 0.
func medianTestTime(results []testhistory.Result) time.Duration {
	var all []time.Duration
	for _, r := range results {
		if r.Status == testresult.Passed && r.Time > 0 {
			all = append(all, r.Time)
		}
	}
	return insights.Median(all)
}
