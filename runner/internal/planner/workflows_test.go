package planner

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
)

const (
	ciPath      = ".github/workflows/ci.yml"
	mergeSHA    = "cccccccccccccccccccccccccccccccccccccccc"
	ownPipeline = "jobs: {own: {steps: [{command: make}]}}"
)

func workflowWith(on, job string) string {
	return "on: " + on + "\njobs: {" + job + ": {runs-on: ubuntu-latest, steps: [{run: make}]}}"
}

// mergingCheckout has other files in the merge result of a pull request.
type mergingCheckout struct {
	fakeCheckout
	merged   map[string]string
	mergeErr error
}

func (m *mergingCheckout) files(c fsm.Commit) map[string]string {
	if c.SHA == mergeSHA {
		return m.merged
	}
	return m.content
}

func (m *mergingCheckout) ReadFile(ctx context.Context, c fsm.Commit, path string) ([]byte, error) {
	return (&fakeCheckout{content: m.files(c)}).ReadFile(ctx, c, path)
}

func (m *mergingCheckout) ReadDir(_ context.Context, c fsm.Commit, dir string) (map[string]fs.FileMode, error) {
	entries := make(map[string]fs.FileMode)
	for path := range m.files(c) {
		if rest, ok := strings.CutPrefix("./"+path, strings.TrimSuffix("./"+dir, "/.")+"/"); ok {
			name, _, isDir := strings.Cut(rest, "/")
			if entries[name] = 0; isDir {
				entries[name] = fs.ModeDir
			}
		}
	}
	if len(entries) == 0 {
		return nil, fs.ErrNotExist
	}
	return entries, nil
}

func (*mergingCheckout) FetchPinned(_ context.Context, c fsm.Commit, _ string) (fsm.Commit, error) {
	return c, fs.ErrNotExist
}

func (m *mergingCheckout) Merge(context.Context, fsm.Commit, fsm.BuildID) (fsm.Merge, error) {
	return fsm.Merge{SHA: mergeSHA}, m.mergeErr
}

func (*mergingCheckout) EnsureMerge(context.Context, fsm.Commit, fsm.Merge) error { return nil }

type conflictError struct{}

func (conflictError) Error() string   { return "merge conflict" }
func (conflictError) Permanent() bool { return true }

// describe summarizes the outcome of a plan job.
func describe(o fsm.Outcome) string {
	words := []string{string(o.Status)}
	add := func(present bool, word string) {
		if present {
			words = append(words, word)
		}
	}
	add(o.Cause != "", string(o.Cause))
	add(o.NoPipeline, "unreported")
	add(o.Merge.SHA != "", "merged")
	if o.Plan != nil {
		add(len(o.Plan.Schedules) > 0, "scheduled")
		for _, j := range o.Plan.Jobs {
			add(true, j.Name)
			add(j.Clone.Merge, "(merge)")
			add(j.Workflow != nil && j.Workflow.Failure != "", "(fails)")
		}
	}
	return strings.Join(words, " ")
}

func TestPlanWithWorkflows(t *testing.T) {
	type files = map[string]string
	pull := commit()
	pull.Event, pull.Ref, pull.Base, pull.PullRequest = fsm.EventPullRequest, "refs/pull/1/head", "main", 1
	dispatch := commit()
	dispatch.Event, dispatch.Workflow = fsm.EventManual, "ci.yml"
	const merges, basePipeline = "clone: {merge: true}\n", "jobs: {base: {steps: [{command: make}]}}"
	onPush, onPull := workflowWith("push", "a"), workflowWith("pull_request", "a")
	for name, tt := range map[string]struct {
		commit       fsm.Commit
		head, merged files
		mergeErr     error
		want         string
	}{
		"both kinds":   {commit(), files{"narwhal.yml": ownPipeline, ciPath: onPush}, nil, nil, "passed own ci/a"},
		"same name":    {commit(), files{".narwhal/ci.yml": ownPipeline, ciPath: onPush}, nil, nil, "passed ci/own ci.yml/a"},
		"invalid file": {commit(), files{"narwhal.yml": ownPipeline, ciPath: "["}, nil, nil, "passed own ci/workflow (fails)"},
		"no file":      {commit(), nil, nil, nil, "errored config unreported"},
		"no match": {
			commit(), files{ciPath: workflowWith(`{schedule: [{cron: "0 0 * * *"}]}`, "a")}, nil, nil, "passed unreported scheduled",
		},
		"dispatch": {
			dispatch, files{"narwhal.yml": ownPipeline, ciPath: workflowWith("workflow_dispatch", "a")}, nil, nil, "passed ci/a",
		},
		"dispatch of a missing file":  {dispatch, files{"narwhal.yml": ownPipeline}, nil, nil, "errored config"},
		"workflow of the base branch": {pull, nil, files{ciPath: onPull}, nil, "passed merged ci/a (merge)"},
		"no job needs the merge":      {pull, files{"narwhal.yml": ownPipeline}, files{ciPath: onPush}, nil, "passed own"},
		"conflict":                    {pull, files{ciPath: onPull}, nil, conflictError{}, "errored checkout"},
		"conflict without a match":    {pull, files{ciPath: onPush}, nil, conflictError{}, "passed unreported"},
		"conflict beside a pipeline": {
			pull, files{"narwhal.yml": ownPipeline, ciPath: onPull}, nil, conflictError{}, "passed own ci/a (fails)",
		},
		"pipeline of the head": {
			pull, files{"narwhal.yml": ownPipeline}, files{"narwhal.yml": basePipeline, ciPath: onPull}, nil, "passed merged own ci/a (merge)",
		},
		"pipeline of the merge result": {
			pull, files{"narwhal.yml": merges + ownPipeline}, files{"narwhal.yml": merges + basePipeline, ciPath: onPull}, nil,
			"passed merged base (merge) ci/a (merge)",
		},
		"merge may succeed later": {pull, files{ciPath: onPush}, nil, errors.New("timeout"), "errored checkout"},
	} {
		git := &mergingCheckout{fakeCheckout{content: tt.head}, tt.merged, tt.mergeErr}
		work := &link.Work{Commit: tt.commit, DefaultBranch: "main", StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{}}
		o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
		if got := describe(o); got != tt.want {
			t.Errorf("%s: got %q, want %q; %s", name, got, tt.want, o.Message)
		}
	}
}

func TestBuildOfAWorkflowRunsNothingElseIfWorkflowsAreOff(t *testing.T) {
	c := commit()
	c.Event, c.Workflow = fsm.EventManual, "ci.yml"
	git := &mergingCheckout{fakeCheckout: fakeCheckout{content: map[string]string{"narwhal.yml": ownPipeline}}}
	o := New(Config{Checkout: git}, Job{Work: &link.Work{Commit: c}, Logf: t.Logf}).planCommit(t.Context())
	if got := describe(o); got != "errored config" {
		t.Errorf("got %q; %s", got, o.Message)
	}
}

func TestInvalidWorkflowIsReportedIfNothingStarts(t *testing.T) {
	git := &mergingCheckout{fakeCheckout: fakeCheckout{content: map[string]string{ciPath: "on: workflow_dispatch\njob: {}"}}}
	work := &link.Work{Commit: commit(), StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{}}
	if o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context()); o.Plan == nil || len(o.Plan.Warnings) != 1 {
		t.Errorf("got the plan %+v", o.Plan)
	}
}

func TestMissingPipelineNamesTheSettingForWorkflows(t *testing.T) {
	for file, want := range map[string]bool{ciPath: true, "README.md": false} {
		git := &mergingCheckout{fakeCheckout: fakeCheckout{content: map[string]string{file: workflowWith("push", "a")}}}
		work := &link.Work{Commit: commit(), Workflow: &jobspec.Assignment{Off: true}}
		o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
		if !o.NoPipeline || strings.Contains(o.Message, "--workflows") != want {
			t.Errorf("%s: got %+v", file, o)
		}
	}
}

func TestRuleLetsAJobOfThePipelineFileFollowAPartialRun(t *testing.T) {
	c := commit()
	c.Event = activity.WorkflowRun
	c.Action = activity.Completed
	c.Activity = &activity.Activity{Subjects: []string{"CI"}, Run: &activity.Run{NotRun: "ci/windows"}}

	const job = "{when: {event: workflow_run, workflow: CI}, steps: [{command: make}]}"
	git := &mergingCheckout{fakeCheckout: fakeCheckout{content: map[string]string{"narwhal.yml": "jobs: {a: " + job + ", b: " + job + "}"}}}
	rules := jobspec.Runners{Labels: []string{"job=a run"}}
	work := &link.Work{Commit: c, StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{Runners: rules}}

	o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
	if o.Plan == nil || !o.Plan.Jobs[0].RunsRegardless || o.Plan.Jobs[1].RunsRegardless {
		t.Errorf("got the plan %+v; %s", o.Plan, o.Message)
	}
}

func TestConditionSeesTheMessageOfAPolledCommit(t *testing.T) {
	c := commit()
	c.Message, c.Author = "", ""
	file := "on: push\njobs: {a: {if: github.event.head_commit.message, runs-on: ubuntu-latest, steps: [{run: make}]}}"
	git := &mergingCheckout{fakeCheckout: fakeCheckout{content: map[string]string{ciPath: file}}}
	work := &link.Work{Commit: c, StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{}}
	if o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context()); o.Plan == nil || o.Plan.Jobs[0].Skip != "" {
		t.Errorf("got %+v", o)
	}
}

func TestFailedPlanOfAScheduleReportsTheSchedulesOfWorkflows(t *testing.T) {
	const nightly = `schedule: [{cron: "0 0 * * *", branch: main}]`
	for name, tt := range map[string]struct {
		file, pipelinePath string
		want               int // -1 if the schedules must stay unchanged
	}{
		"the input was removed":    {file: ownPipeline + "\n" + nightly, want: 2},
		"the schedule was removed": {file: ownPipeline, want: 1},
		"the file was removed":     {pipelinePath: "ci/pipeline.yml", want: 1},
		"the file is invalid":      {file: "[", want: -1},
	} {
		c := commit()
		c.Event, c.PipelinePath = fsm.EventSchedule, tt.pipelinePath
		files := map[string]string{"narwhal.yml": tt.file, ciPath: workflowWith(`{schedule: [{cron: "0 1 * * *"}]}`, "a")}
		work := &link.Work{
			Commit: c, DefaultBranch: "main", StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{},
			Inputs: map[string]string{"removed": "1"},
		}
		git := &mergingCheckout{fakeCheckout: fakeCheckout{content: files}}
		o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
		got := -1
		if o.Schedules != nil {
			got = len(*o.Schedules)
		}
		if o.Status != fsm.Errored || got != tt.want {
			t.Errorf("%s: got %s with %d schedules, want an error with %d; %s", name, o.Status, got, tt.want, o.Message)
		}
	}
}

// A plan would replace the schedules of the pipeline file, which are unknown while it is invalid.
func TestInvalidPipelineFileStopsAScheduledWorkflowButNoDispatch(t *testing.T) {
	on := `{schedule: [{cron: "0 1 * * *"}], workflow_dispatch: {}}`
	for event, want := range map[fsm.Event]fsm.Status{fsm.EventSchedule: fsm.Errored, fsm.EventManual: fsm.Passed} {
		c := commit()
		c.Event, c.Workflow = event, ciPath
		git := &mergingCheckout{fakeCheckout: fakeCheckout{content: map[string]string{
			"narwhal.yml": "[", ciPath: workflowWith(on, "a"),
		}}}
		work := &link.Work{Commit: c, DefaultBranch: "main", StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{}}
		o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
		if o.Status != want || o.Schedules != nil {
			t.Errorf("%s: got %s with the schedules %v, want %s; %s", event, o.Status, o.Schedules, want, o.Message)
		}
	}
}
