package event

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/payload"
	"github.com/codepr/narwhal/link"
)

const (
	ciPath   = ".github/workflows/ci.yml"
	queueRef = "refs/heads/gh-readonly-queue/main/pr-7-abc"
)

func readOn(t *testing.T, on string) *workflow.Workflow {
	t.Helper()
	wf, errs := workflow.Read(ciPath, []byte("on: "+on+"\njobs: {a: {runs-on: ubuntu-latest, steps: [{run: make}]}}"))
	if len(errs) > 0 {
		t.Fatalf("%s: %v", on, errs)
	}
	return wf
}

// commits has a commit for each way in which a build starts.
func commits() map[string]fsm.Commit {
	pull := func(base, action, body string) fsm.Commit {
		c := fsm.Commit{Event: fsm.EventPullRequest, Ref: "refs/pull/7/head", PullRequest: 7, Base: base, SourceBranch: "topic"}
		c.Action = action
		if body != "" {
			c.Payload = payload.Pack([]byte(body))
		}
		return c
	}
	with := func(c fsm.Commit, a activity.Activity) fsm.Commit {
		c.Activity = &a
		return c
	}
	const main = "refs/heads/main"
	all := map[string]fsm.Commit{
		"main":        {Event: fsm.EventPush, Ref: main},
		"topic":       {Event: fsm.EventPush, Ref: "refs/heads/topic/a"},
		"tag":         {Event: fsm.EventTag, Ref: "refs/tags/v1"},
		"queue-push":  {Event: fsm.EventPush, Ref: queueRef, Delivery: "d"},
		"queue-poll":  {Event: fsm.EventPush, Ref: queueRef},
		"queue":       {Event: fsm.EventPullRequest, Ref: queueRef, Base: "main", PullRequest: 7},
		"opened":      pull("main", "opened", `{"action": "opened"}`),
		"gitea-sync":  pull("release", "synchronize", `{"action": "synchronized"}`),
		"retargeted":  pull("main", "edited", `{"action": "edited"}`),
		"script-pull": pull("main", "", ""),
		"start":       {Event: fsm.EventManual, Ref: main},
		"upload":      {Event: fsm.EventManual, Ref: main, Bundle: "b"},
		"upload-push": {Event: fsm.EventManual, Ref: main, Bundle: "b", WhenEvent: fsm.EventPush},
		"as-schedule": {Event: fsm.EventManual, Ref: main, WhenEvent: fsm.EventSchedule},
		"dispatch":    {Event: fsm.EventManual, Ref: main, Workflow: "ci.yml"},
		"other":       {Event: fsm.EventManual, Ref: main, Workflow: "other.yml"},
		"cron":        {Event: fsm.EventSchedule, Ref: main, Workflow: ciPath, Cron: "0 3 * * *"},
		"labeled":     with(pull("main", "labeled", `{"action": "label_updated"}`), activity.Activity{Subjects: []string{"bug"}}),
		"retitled":    with(pull("main", "edited", ""), activity.Activity{}),
		"merged":      with(pull("main", "closed", ""), activity.Activity{Merged: true}),
		"release":     with(fsm.Commit{Event: activity.Release, Action: "published", Ref: "refs/tags/v1"}, activity.Activity{}),
		"comment": with(fsm.Commit{Event: activity.IssueComment, Action: "created", Ref: main},
			activity.Activity{Subjects: []string{"/test"}, Issue: 7, OnPullRequest: true}),
		"run": with(fsm.Commit{Event: activity.WorkflowRun, Action: "completed", Ref: main}, activity.Activity{
			Subjects: []string{"C++"}, Run: &activity.Run{
				Build: 4, Path: ciPath, Conclusion: "failure", SHA: "def", Branch: "topic/a",
			},
		}),
		"own-cron": {Event: fsm.EventSchedule, Ref: main},
	}
	for name, c := range all {
		c.Repo, c.SHA, c.Message, c.Author = "acme/api", "abc", "Fix it", "Ann"
		all[name] = c
	}
	return all
}

func workOf(c fsm.Commit) *link.Work {
	return &link.Work{Commit: c, Build: link.BuildInfo{DefaultBranch: "main"}}
}

func TestWhichBuildsStartAWorkflow(t *testing.T) {
	const branches = "main queue-poll queue-push start topic upload-push"
	for on, want := range map[string]string{
		"push":                                                           branches + " tag",
		"{push: {branches: ['**']}}":                                     branches,
		"{push: {branches: [main]}}":                                     "main start upload-push",
		"{push: {branches: ['**', '!gh-**']}}":                           "main start topic upload-push",
		"{push: {branches-ignore: [main, gh-**]}}":                       "topic",
		"{push: {tags: [v*]}}":                                           "tag",
		"{push: {tags-ignore: [v*]}}":                                    "",
		"{push: {branches: [topic/*], tags: [v1]}}":                      "tag topic",
		"{push: {paths: [docs/**]}}":                                     "tag",
		"[push, merge_group]":                                            "main queue queue-poll start tag topic upload-push",
		"{merge_group: {branches: [release]}}":                           "",
		"{merge_group: {types: [checks_requested]}}":                     "queue",
		"pull_request":                                                   "gitea-sync opened retargeted script-pull upload",
		"{pull_request: {branches: [rel*]}}":                             "gitea-sync",
		"{pull_request: {types: [opened]}}":                              "opened script-pull upload",
		"{pull_request: {types: [synchronize]}}":                         "gitea-sync retargeted script-pull upload",
		"{pull_request: {types: [closed]}}":                              "merged",
		"{pull_request: {types: [labeled, edited]}}":                     "labeled retargeted retitled",
		"{pull_request: {types: [labeled], branches: [rel*]}}":           "",
		"[release, issue_comment, issues]":                               "comment release",
		"{release: {types: [created]}}":                                  "",
		"{workflow_run: {workflows: [C++]}}":                             "run",
		"{workflow_run: {workflows: ['*'], branches: [topic/*]}}":        "run",
		"{workflow_run: {workflows: [C]}}":                               "",
		"{workflow_run: {workflows: [C++], branches-ignore: [topic/*]}}": "",
		"{pull_request: {paths-ignore: [src/**]}}":                       "",
		"workflow_dispatch":                                              "dispatch",
		"{schedule: [{cron: '0 3 * * *'}]}":                              "as-schedule cron",
		"workflow_call":                                                  "",
	} {
		var got []string
		for name, c := range commits() {
			r, err := Match(readOn(t, on), workOf(c), func() ([]string, bool, error) { return []string{"src/a"}, true, nil })
			if err != nil {
				t.Fatal(err)
			}
			if r.Skip == "" && r.Failure == "" {
				got = append(got, name)
			}
			if c.Activity != nil && r.Skip == "" && !Subscriptions(readOn(t, on), nil).Match(Name(c), c.Action, c.Activity.Subjects, c.Base) {
				t.Errorf("on: %s starts for %s, but does not subscribe to it", on, name)
			}
		}
		if slices.Sort(got); !slices.Equal(got, slices.Sorted(strings.FieldsSeq(want))) {
			t.Errorf("on: %s\nstarts for %v\nwant       [%s]", on, got, want)
		}
	}
}

func TestPushOfAJobStartsNoWorkflow(t *testing.T) {
	w := workOf(commits()["main"])
	w.Workflow = &jobspec.Assignment{Run: jobspec.Run{SentByApp: true}}
	if r, err := Match(readOn(t, "push"), w, nil); err != nil || r.Skip == "" {
		t.Errorf("got %+v, %v", r, err)
	}
}

func TestPathFilters(t *testing.T) {
	for _, tt := range []struct{ filter, changed, want string }{
		{"paths: [src/**]", "a src/b src/c", "src/b"},
		{"paths: [src/**, '!**.md']", "src/a.md", "skipped"},
		{"paths-ignore: ['**.md']", "a.md b.go", "b.go"},
		{"paths-ignore: ['**.md']", "a.md", "skipped"},
		{"paths-ignore: ['**.md']", "", "skipped"},
		{"paths: [src/**]", "unknown", "all"},
		{"paths: [src/**]", "src/\xff", "all"},
	} {
		r, err := Match(readOn(t, "{push: {"+tt.filter+"}}"), workOf(commits()["main"]), func() ([]string, bool, error) {
			return strings.Fields(tt.changed), tt.changed != "unknown", nil
		})
		got := strings.Join(r.Changes.Paths, " ")
		if r.Skip != "" {
			got = "skipped"
		} else if r.Changes.All {
			got = "all"
		}
		if err != nil || got != tt.want {
			t.Errorf("%+v: got %q, %v", tt, got, err)
		}
	}
}

func TestChangesAreListedOnlyIfAFilterDecides(t *testing.T) {
	failure := errors.New("git failed")
	for on, want := range map[string]error{
		"push": nil, "{push: {branches: [dev], paths: [a]}}": nil, "{push: {paths: [a]}}": failure,
	} {
		_, err := Match(readOn(t, on), workOf(commits()["main"]), func() ([]string, bool, error) { return nil, false, failure })
		if !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", on, err, want)
		}
	}
}

func TestManualBuildSaysHowToRunAWorkflow(t *testing.T) {
	w := workOf(commits()["start"])
	r, _ := Match(readOn(t, "[pull_request, workflow_dispatch]"), w, nil)
	if !strings.Contains(r.Skip, "--event pull_request or --workflow ci.yml") {
		t.Errorf("reason: %s", r.Skip)
	}
	w.Inputs = map[string]string{"target": "staging"}
	if r, _ = Match(readOn(t, "[push, workflow_dispatch]"), w, nil); !strings.Contains(r.Skip, "--workflow ci.yml") {
		t.Errorf("with inputs for the pipeline file, the reason is %q", r.Skip)
	}
}

func TestDispatchInputs(t *testing.T) {
	wf := readOn(t, `{workflow_dispatch: {inputs: {version: {required: true}, note: {}, dry: {type: boolean, required: true},
  fast: {type: boolean, default: true}, count: {type: number, default: 3}, level: {type: choice, options: [low, high]}}}}`)
	match := func(inputs map[string]string) Result {
		w := workOf(commits()["dispatch"])
		w.Inputs = inputs
		r, _ := Match(wf, w, nil)
		return r
	}
	r := match(map[string]string{"version": "1.0", "fast": "false"})
	want := map[string]string{"version": "1.0", "note": "", "dry": "false", "fast": "false", "count": "3", "level": "low"}
	if !maps.Equal(r.EventInputs, want) || r.Inputs.Get("fast").Kind() != expr.Bool || r.Inputs.Get("fast").Truthy() ||
		r.Inputs.Get("count").String() != "3" {
		t.Errorf("got %v and %s; %s", r.EventInputs, r.Inputs.Indented(), r.Failure)
	}
	for name, value := range map[string]string{"version": "", "dry": "yes", "count": "many", "level": "mid", "nope": "x"} {
		inputs := map[string]string{"version": "1"}
		inputs[name] = value
		if r := match(inputs); !strings.Contains(r.Failure, name) {
			t.Errorf("%s=%s: got %+v", name, value, r)
		}
	}
}

func TestOnlyTheDefaultBranchHasSchedules(t *testing.T) {
	wf := readOn(t, "{schedule: [{cron: '0 3 * * *'}, {cron: '0 4 * * *', timezone: Asia/Tokyo}]}")
	got := Schedules(wf, workOf(commits()["main"]))
	if len(got) != 2 || got[0].Timezone != "UTC" || got[1].Timezone != "Asia/Tokyo" || got[1].Workflow != ciPath {
		t.Errorf("got %+v", got)
	}
	if got := Schedules(wf, workOf(commits()["topic"])); got != nil {
		t.Errorf("another branch has %+v", got)
	}
}
