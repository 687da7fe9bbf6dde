package plan

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

const (
	dir = ".github/workflows"
	// runs completes a job in flow style.
	runs = "runs-on: ubuntu-latest, steps: [{run: make}]"
)

// files holds the files of the workflow directory by their base names.
type files map[string]string

func (f files) ReadFile(name string) ([]byte, error) {
	if text, ok := f[path.Base(name)]; ok && path.Dir(name) == dir {
		return []byte(strings.ReplaceAll(text, "RUNS", runs)), nil
	}
	return nil, fs.ErrNotExist
}

func (f files) ReadDir(name string) (map[string]fs.FileMode, error) {
	switch name {
	case ".":
		return map[string]fs.FileMode{".github": fs.ModeDir}, nil
	case ".github":
		return map[string]fs.FileMode{"workflows": fs.ModeDir}, nil
	case dir:
		entries := make(map[string]fs.FileMode)
		for name := range f {
			entries[name] = 0
		}
		return entries, nil
	}
	return nil, fs.ErrNotExist
}

func push(f files) Input {
	commit := fsm.Commit{Repo: "acme/api", SHA: strings.Repeat("a", 40), Ref: "refs/heads/main", Event: fsm.EventPush}
	return Input{Tree: f, Build: 7, Work: &link.Work{Commit: commit, Workflow: &jobspec.Assignment{}}}
}

// ci returns a push of a workflow with the given entries of "jobs".
func ci(jobs ...string) Input { return push(files{"ci.yml": file("push", jobs...)}) }

func file(on string, jobs ...string) string {
	return "on: " + on + "\njobs:\n  " + strings.Join(jobs, "\n  ") + "\n"
}

func mustPlan(t *testing.T, in Input) Result {
	t.Helper()
	r, err := Workflows(in)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// runnable returns the jobs of a plan, none of which may have a failure.
func runnable(t *testing.T, in Input) []pipeline.Job {
	t.Helper()
	jobs := mustPlan(t, in).Jobs
	for _, j := range jobs {
		if j.Workflow.Failure != "" {
			t.Fatalf("%s: %s", j.Name, j.Workflow.Failure)
		}
	}
	return jobs
}

func each(jobs []pipeline.Job, describe func(pipeline.Job) string) string {
	var all []string
	for _, j := range jobs {
		all = append(all, describe(j))
	}
	return strings.Join(all, "; ")
}

func name(j pipeline.Job) string  { return j.Name }
func title(j pipeline.Job) string { return j.Workflow.Title }
func edges(j pipeline.Job) string { return fmt.Sprint(j.Name, j.Needs) }

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func programOf(t *testing.T, j pipeline.Job) (p workflow.Program) {
	t.Helper()
	if err := json.Unmarshal([]byte(j.Workflow.Program), &p); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestJob(t *testing.T) {
	in := push(files{"ci.yml": `
name: CI
run-name: CI on ${{ github.ref_name }}
on: push
concurrency: {group: "${{ github.workflow }}-${{ github.ref_name }}", cancel-in-progress: true}
env: {A: "${{ secrets.a }}"}
jobs:
  deploy:
    name: Deploy it
    needs: test
    runs-on: ubuntu-22.04
    timeout-minutes: 5
    continue-on-error: true
    concurrency: prod
    environment: {name: Test PyPI, url: "https://example.com/${{ github.ref_name }}"}
    steps:
      - uses: actions/checkout@v4
      - run: "make ${{ secrets.B }}\nmake more"
      - {name: "On ${{ github.ref_name }}", run: make}
  test: {RUNS}
`})
	equal(t, mustPlan(t, in).Name, "CI on main")
	jobs := runnable(t, in)
	equal(t, each(jobs, edges), "ci/deploy[ci/test]; ci/test[]")
	equal(t, each(jobs, title), "Deploy it; test")
	equal(t, each(jobs, func(j pipeline.Job) string {
		return fmt.Sprint(j.Image[len(j.Image)-5:], " ", j.Timeout, j.AllowFailure, j.Workflow.Secrets)
	}), "22.04 5m0s true [A B GITHUB_TOKEN]; 24.04 6h0m0s false [A GITHUB_TOKEN]")
	j := jobs[0]
	equal(t, j.Environment+" "+j.EnvironmentURL, "Test-PyPI https://example.com/main")
	equal(t, j.Workflow.Groups, []jobspec.Group{
		{Name: "ci-main", CancelInProgress: true, Holder: dir + "/ci.yml"}, {Name: "prod", Holder: "ci/deploy"},
	})
	equal(t, j.Steps, []pipeline.Step{{Name: "Run actions/checkout@v4"}, {Name: "Run make ${{ secrets.B }}"}, {Name: "On main"}})
	equal(t, programOf(t, j).Needs, []workflow.Need{{ID: "test", Key: "test"}})
}

func TestConditions(t *testing.T) {
	const canceled = jobspec.Canceled | jobspec.CanceledAndFailed
	for condition, want := range map[string]jobspec.States{
		"github.ref_name == 'main'": jobspec.Succeeded,
		"github.ref_name == 'dev'":  0,
		"always()":                  jobspec.AllStates,
		"failure()":                 jobspec.Failed | jobspec.CanceledAndFailed,
		"cancelled()":               canceled,
		"${{ !cancelled() }}":       jobspec.AllStates &^ canceled,
	} {
		j := runnable(t, ci(`a: {if: "`+condition+`", RUNS}`))[0]
		if j.Workflow.RunsIf != want || (j.Skip != "") != (want == 0) {
			t.Errorf("%s: runs if %05b, want %05b; skip %q", condition, j.Workflow.RunsIf, want, j.Skip)
		}
	}
	jobs := runnable(t, ci(`a: {if: false, strategy: {matrix: "${{ fromJSON(vars.UNSET) }}"}, RUNS}`))
	equal(t, each(jobs, name), "ci/a") // the matrix is not evaluated
}

func TestMistakeFailsOnlyItsJob(t *testing.T) {
	for job, want := range map[string]string{
		`{if: "fromJSON(vars.X)", RUNS}`:                                                                 "ci.yml:3:7: if:",
		`{runs-on: windows-latest, steps: [{run: a}]}`:                                                   `"windows-latest skip"`,
		`{runs-on: "${{ vars.X }}", steps: [{run: a}]}`:                                                  "has 0 labels",
		`{timeout-minutes: "${{ github.ref }}", RUNS}`:                                                   "expected a number",
		`{concurrency: "${{ vars.X }}", RUNS}`:                                                           "is empty",
		`{strategy: {matrix: {a: "${{ fromJSON('[]') }}"}}, RUNS}`:                                       "has no values",
		`{strategy: {matrix: "${{ github.ref }}"}, RUNS}`:                                                "expected a mapping",
		`{container: {image: a, options: --network host}, RUNS}`:                                         `option "--network"`,
		`{container: {image: a, options: --user=a:b:c}, RUNS}`:                                           "user:",
		`{container: {image: a, volumes: ["/x:/narwhal/bin"]}, RUNS}`:                                    "cannot mount",
		`{container: "not an image", RUNS}`:                                                              "container:",
		`{services: {a: {image: a, ports: ["80:80", "80:81"]}}, RUNS}`:                                   "published twice",
		`{services: {a: {image: a, env: {A: "x${{ secrets.A }}"}}}, RUNS}`:                               "whole value",
		`{services: {a: {image: a, env: {A: "${{ secrets.A || 1 }}"}}}, RUNS}`:                           "whole value",
		`{services: {a: {image: a, volumes: ["${{ github.workspace }}/a:/a"]}}, RUNS}`:                   "github.workspace",
		`{container: {image: a, volumes: ["v:/a"]}, services: {a: {image: a, volumes: ["v:/b"]}}, RUNS}`: "named volume",
		`{uses: ./.github/workflows/missing.yml}`:                                                        "does not exist",
		`{uses: ./.github/workflows/ci.yml}`:                                                             "cannot call itself",
	} {
		jobs := mustPlan(t, ci("a: "+job, "b: {RUNS}")).Jobs
		if got := jobs[0].Workflow.Failure; len(jobs) != 2 || !strings.Contains(got, want) || jobs[1].Workflow.Failure != "" {
			t.Errorf("%s: %d jobs and the failure %q, want %q", job, len(jobs), got, want)
		}
	}
}

func TestInvalidFileFailsOnlyWhereItCouldStart(t *testing.T) {
	in := push(files{
		"ci.yml": file("push", "a: {RUNS}"), "broken.yml": "on: [", "typo.yml": file("push", "a: {RUNS, step: 1}"),
		"nightly.yml": file(`{schedule: [{cron: "0 0 * * *"}]}`, "a: {RUNS, step: 1}"),
	})
	in.Work.DefaultBranch = "main"
	r := mustPlan(t, in)
	jobs := r.Jobs
	equal(t, each(jobs, name), "broken/workflow; ci/a; typo/workflow")
	if len(r.Schedules) != 1 || len(r.Warnings) != 1 || r.Warnings[0].File != dir+"/nightly.yml" { // it must not stop silently
		t.Errorf("schedules %v and warnings %v", r.Schedules, r.Warnings)
	}
	if failure := jobs[2].Workflow.Failure; !strings.HasPrefix(failure, dir+"/typo.yml:3:") || jobs[1].Workflow.Failure != "" {
		t.Errorf("failures %q and %q", jobs[1].Workflow.Failure, failure)
	}
	equal(t, jobs[0].Changes, pipeline.Changes{All: true})
	in.Work.Commit.Event, in.Work.Commit.Workflow = fsm.EventSchedule, dir+"/nightly.yml"
	equal(t, each(mustPlan(t, in).Jobs, name), "nightly/workflow")
}

func TestSkippedWorkflowStartsOnlyIfItIsCalled(t *testing.T) {
	in := push(files{
		"ci.yml":       file("push", "a: {uses: ./.github/workflows/release.yml}"),
		"release.yml":  file("{push: {}, workflow_call: {}, schedule: [{cron: '0 3 * * *'}]}", "b: {RUNS}"),
		"invalid.yaml": "jobs: [",
	})
	in.Work.DefaultBranch = "main"
	equal(t, len(mustPlan(t, in).Schedules), 1)

	in.Work.Workflow.Skip = jobspec.SkipList{"rel*", "invalid.yaml"}
	equal(t, each(runnable(t, in), name), "ci/a/b")
	r := mustPlan(t, in)
	equal(t, []int{r.Found, len(r.Skipped), len(r.Schedules), len(r.Warnings)}, []int{3, 2, 0, 0})
	if schedules, err := Schedules(in.Tree, in.Work); err != nil || len(schedules) > 0 {
		t.Errorf("Schedules returned %v, %v", schedules, err)
	}
}

func TestNamesAreDistinct(t *testing.T) {
	text := file("push", "a: {RUNS}")
	in := push(files{"ci.yaml": text, "ci.yml": text, "my tests.yml": text, "lint.yml": text})
	in.Reserved = []string{"lint"}
	equal(t, each(runnable(t, in), name), "ci/a; ci.yml/a; lint.yml/a; my-tests/a")
}

func TestPathFilterSeesPendingChanges(t *testing.T) {
	text := file("{push: {paths: [src/**]}}", "a: {RUNS}")
	in := push(files{"ci.yml": text, "other.yml": text})
	in.Changed = func() ([]string, bool, error) { return []string{"README.md"}, true, nil }
	if r := mustPlan(t, in); len(r.Jobs) != 0 || len(r.Skipped) != 2 {
		t.Fatalf("jobs %s, skipped %q", each(r.Jobs, name), r.Skipped)
	}
	pending := pipeline.Changes{Paths: []string{"src/a.go"}}
	in.Work.Pending = map[string]pipeline.Changes{"ci/renamed (1)": pending}
	jobs := runnable(t, in)
	equal(t, each(jobs, name), "ci/a")
	equal(t, jobs[0].Changes, pipeline.Changes{Paths: pending.Paths, Carried: true, Unrelated: true})

	in.Changed = func() ([]string, bool, error) { return []string{"src/b.go"}, true, nil }
	equal(t, runnable(t, in)[0].Changes, pending)
}

func TestSkippedJobStartsItsWorkflowOnceItsConditionHolds(t *testing.T) {
	in := push(files{"ci.yml": file("{push: {paths: [src/**]}}",
		"deploy: {if: github.actor != 'bot', RUNS}", "dry-run: {if: github.actor == 'bot', RUNS}")})
	in.Work.Pending = make(map[string]pipeline.Changes)

	for _, tt := range []struct{ actor, path, want string }{
		{"bot", "src/a.go", "ci/dry-run"}, {"bot", "README.md", ""}, {"ann", "README.md", "ci/deploy"},
		{"ann", "README.md", ""}, {"bot", "README.md", ""},
	} {
		in.Work.Commit.Pusher, in.Work.Workflow.Run.Actor = tt.actor, tt.actor
		in.Changed = func() ([]string, bool, error) { return []string{tt.path}, true, nil }

		ran := ""
		for _, j := range mustPlan(t, in).Jobs {
			in.Work.Pending[j.Name] = j.Changes
			if j.Changes.Postponed && j.Steps[0].Name == j.Workflow.Title {
				t.Errorf("the postponed job %s lacks its steps", j.Name)
			}
			if j.Skip == "" {
				ran += j.Name
				in.Work.Pending[j.Name] = pipeline.Changes{}
			}
		}
		equal(t, ran, tt.want)
	}
}

func TestPostponedJobRepeatsNoDeployment(t *testing.T) {
	for keys, want := range map[string]string{
		"needs: test":                            "test late",
		"needs: test, environment: production":   "test late undo",
		"needs: deploy":                          "",
		"needs: deploy, environment: production": "test deploy report late undo",
	} {
		in := push(files{
			"test.yml":   file("workflow_call", "test: {RUNS}"),
			"deploy.yml": file("workflow_call", "deploy: {environment: staging, RUNS}"),
			"ci.yml": file("{push: {paths: [src/**]}}",
				"test: {uses: ./.github/workflows/test.yml}", "deploy: {needs: test, uses: ./.github/workflows/deploy.yml}",
				"report: {needs: deploy, if: always(), RUNS}", "late: {"+keys+", RUNS}",
				"undo: {needs: late, if: failure(), environment: production, RUNS}"),
		})
		in.Changed = func() ([]string, bool, error) { return []string{"README.md"}, true, nil }
		in.Work.Pending = map[string]pipeline.Changes{"ci/late": {Paths: []string{"src/a.go"}, Postponed: true}}

		var planned []string
		for _, j := range mustPlan(t, in).Jobs {
			if j.Skip == "" {
				planned = append(planned, path.Base(j.Name))
			}
		}
		equal(t, strings.Join(planned, " "), want)
	}
}

func TestRerunAfterAFailureRepeatsNoOtherDeployment(t *testing.T) {
	for _, tt := range []struct{ failed, path, want string }{
		{"ci/lint", "README.md", "lint"},
		{"ci/removed", "README.md", ""},
		{"ci/lint", "src/b.go", "lint test deploy report smoke undo"},
		{"ci/test", "README.md", "test deploy report smoke undo"},
		{"ci/smoke", "README.md", "test deploy report smoke undo"},
		{"ci/workflow", "README.md", "lint test deploy report smoke undo"},
	} {
		in := push(files{"ci.yml": file("{push: {paths: [src/**]}}", "lint: {RUNS}", "test: {RUNS}",
			"deploy: {needs: test, environment: production, RUNS}", "report: {needs: deploy, if: always(), RUNS}",
			"smoke: {needs: deploy, RUNS}", "undo: {needs: deploy, if: failure(), RUNS}")})
		in.Changed = func() ([]string, bool, error) { return []string{tt.path}, true, nil }
		in.Work.Pending = map[string]pipeline.Changes{
			"ci/lint": {}, "ci/test": {}, "ci/deploy": {}, "ci/report": {}, "ci/smoke": {}, "ci/undo": {},
		}
		in.Work.Pending[tt.failed] = pipeline.Changes{Paths: []string{"src/a.go"}, Rerun: true}

		var planned []string
		for _, j := range mustPlan(t, in).Jobs {
			if j.Skip == "" {
				planned = append(planned, path.Base(j.Name))
			}
		}
		equal(t, strings.Join(planned, " "), tt.want)
	}
}

// The handler would take the skip of the deployment for a failure.
func TestRerunStartsNoHandlerOfASkippedJob(t *testing.T) {
	in := push(files{"ci.yml": file("{push: {paths: [src/**]}}", "build: {RUNS}", "test: {needs: build, RUNS}",
		"deploy: {needs: build, environment: production, RUNS}",
		`undo: {needs: [build, deploy], if: "always() && needs.deploy.result != 'success'", RUNS}`)})
	in.Changed = func() ([]string, bool, error) { return []string{"README.md"}, true, nil }
	in.Work.Pending = map[string]pipeline.Changes{
		"ci/build": {}, "ci/deploy": {}, "ci/undo": {}, "ci/test": {Paths: []string{"src/a.go"}, Rerun: true},
	}

	var planned []string
	for _, j := range mustPlan(t, in).Jobs {
		if j.Skip == "" {
			planned = append(planned, path.Base(j.Name))
		}
	}
	equal(t, strings.Join(planned, " "), "build test")
}

func TestConditionsThatPostponeOrDisableAJob(t *testing.T) {
	for keys, want := range map[string][2]bool{
		"if: github.event_name == 'pull_request'":              {true, true},
		"if: github.ref == 'other' || github.actor == 'other'": {true, false},
		"needs: gate": {true, false},
		"needs: gate, if: always() && needs.gate.result == 'success'":                {true, false},
		"needs: test, if: needs.test.result == 'success' && false":                   {true, true},
		"needs: gate, if: always()":                                                  {false, false},
		"needs: test, if: needs.test.result == 'success' && github.actor == 'other'": {true, false},
		"needs: test, if: needs.test.result == 'success'":                            {false, false},
	} {
		in := push(files{"ci.yml": file("{push: {paths: [src/**]}}",
			"test: {RUNS}", "gate: {if: github.actor == 'other', RUNS}", "deploy: {"+keys+", RUNS}")})

		j := mustPlan(t, in).Jobs[2]
		if got := [2]bool{j.Changes.Postponed, j.Disabled}; got != want {
			t.Errorf("%s: postponed and disabled are %v, want %v", keys, got, want)
		}
	}
}

// pullActivity returns an action of a pull request that has the label "skip".
func pullActivity(action string, f files) Input {
	in := push(f)
	c := &in.Work.Commit
	c.Event = fsm.EventPullRequest
	c.Action = action
	c.Labels = []string{"skip"}
	c.Activity = &activity.Activity{Subjects: c.Labels}
	return in
}

func TestConditionsThatWaiveAJob(t *testing.T) {
	const labels = "github.event.pull_request.labels.*.name"
	for condition, want := range map[string]bool{
		"!contains(" + labels + ", 'skip')":                                    true,
		"contains(" + labels + ", 'wip') && needs.a.outputs.x":                 true,
		"github.event_name == 'push' || !contains(" + labels + ", 'skip')":     true,
		"contains(" + labels + ", 'skip')":                                     false,
		"github.event.label.name == 'test'":                                    false,
		"github.event.action == 'opened' && contains(" + labels + ", 'skip')":  false,
		"github.event.action == 'opened' || !contains(" + labels + ", 'skip')": false,
	} {
		text := file("{pull_request: {types: [labeled]}}", "a: {RUNS}", `b: {needs: a, if: "`+condition+`", RUNS}`)
		if j := mustPlan(t, pullActivity(activity.Labeled, files{"ci.yml": text})).Jobs[1]; j.Waived != want {
			t.Errorf("%s: waived is %t", condition, j.Waived)
		}
	}
}

func TestUnreadableWorkflowFailsTheClosingOfAPullRequest(t *testing.T) {
	r := mustPlan(t, pullActivity(activity.Closed, files{"clean.yml": "]"}))
	if len(r.Jobs) != 1 || r.Jobs[0].Workflow.Failure == "" {
		t.Errorf("the jobs are %+v", r.Jobs)
	}
}

func TestPrepareErrorEndsThePlan(t *testing.T) {
	in, want := ci("a: {RUNS}"), errors.New("the host is down")
	in.Prepare = func(*pipeline.Job, Steps) error { return want }
	if _, err := Workflows(in); !errors.Is(err, want) {
		t.Errorf("got %v", err)
	}
}

func TestCheckReportsOnlyCertainMistakes(t *testing.T) {
	f := files{"lib.yml": file("{workflow_call: {inputs: {n: {type: number, required: true}}}}", "x: {RUNS}"), "ci.yml": file("push",
		`a: {runs-on: "${{ vars.RUNNER }}", strategy: {matrix: "${{ fromJSON(vars.M) }}"}, steps: [{run: a}]}`,
		`b: {if: false, strategy: {matrix: {o: [--pid host]}}, container: {image: a, options: "${{ matrix.o }}"}, RUNS}`,
		`c: {uses: ./.github/workflows/lib.yml}`,
		`d: {uses: acme/lib/.github/workflows/lib.yml@v1}`,
	)}
	data, _ := f.ReadFile(dir + "/ci.yml")
	w, _ := workflow.Read(dir+"/ci.yml", data)
	errs, _ := Check(w, f, jobspec.Runners{})
	if len(errs) != 2 || !slices.Equal([]int{errs[0].Line, errs[1].Line}, []int{4, 5}) {
		t.Errorf("got %v", errs)
	}
}

func FuzzWorkflows(f *testing.F) {
	f.Add(`a: {strategy: {matrix: {n: [1, {a: [2]}], include: [{n: 1, m: 2}], exclude: [{n: 3}]}}, RUNS}`)
	f.Add(`a: {container: {image: a, options: "-u 1 -v /a:/b"}, services: {s: {image: b, ports: [80], env: {A: "${{ secrets.A }}"}}}, RUNS}`)
	f.Add("a: {RUNS}\n  b: {needs: a, uses: ./.github/workflows/lib.yml, with: {n: '${{ needs.a.outputs.n }}'}}")
	f.Fuzz(func(t *testing.T, jobs string) {
		lib := file("{workflow_call: {inputs: {n: {type: string}}}}", "x: {RUNS}")
		r := mustPlan(t, push(files{"ci.yml": file("push", jobs), "lib.yml": lib}))
		names := make(map[string]bool)
		for _, j := range r.Jobs {
			if names[j.Name] || len(j.Steps) == 0 {
				t.Fatalf("job %q is repeated or has no steps", j.Name)
			}
			names[j.Name] = true
		}
		for _, j := range r.Jobs {
			if slices.ContainsFunc(j.Needs, func(need string) bool { return !names[need] }) {
				t.Fatalf("job %q needs an unknown job: %q", j.Name, j.Needs)
			}
		}
		packed, err := r.Pack()
		if err == nil {
			_, err = pipeline.Unpack(packed)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}

func TestRerunRepeatsNoCombinationThatHasDeployed(t *testing.T) {
	const matrix = "strategy: {matrix: {to: [staging, production]}}"
	const steps = "deploy: {" + matrix + `, environment: "${{ matrix.to }}", RUNS}`
	const call = "deploy: {" + matrix + ", uses: ./.github/workflows/ship.yml}"

	for _, tt := range []struct{ deploy, called, after, path, want string }{
		{steps, "", "RUNS", "README.md", "ci/deploy (production); ci/after"},
		{steps, "", "RUNS", "src/b.go", "ci/deploy (staging); ci/deploy (production); ci/after"},
		{steps, "", "environment: release, RUNS", "README.md", "ci/deploy (staging); ci/deploy (production); ci/after"},
		{call, "/ship", "RUNS", "README.md", "ci/deploy (production)/ship; ci/after"},
		{"deploy: {" + matrix + ", RUNS}", "", "RUNS", "README.md", "ci/deploy (staging); ci/deploy (production); ci/after"},
	} {
		in := push(files{
			"ci.yml":   file("{push: {paths: [src/**]}}", tt.deploy, "after: {needs: deploy, if: always(), "+tt.after+"}"),
			"ship.yml": file("workflow_call", "ship: {environment: live, RUNS}"),
		})
		in.Changed = func() ([]string, bool, error) { return []string{tt.path}, true, nil }
		in.Work.Pending = map[string]pipeline.Changes{
			"ci/deploy (staging)" + tt.called: {}, "ci/deploy (production)" + tt.called: {Paths: []string{"src/a.go"}}, "ci/after": {},
		}

		isLeftOut := func(j pipeline.Job) bool { return j.Skip != "" && len(j.Changes.Paths) == 0 }
		equal(t, each(slices.DeleteFunc(runnable(t, in), isLeftOut), name), tt.want)
	}
}
