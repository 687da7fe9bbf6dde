package localrun

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

// resolveAll is resolveFile for a run of all jobs.
func resolveAll(t *testing.T, file string, approved ...string) (runs, reasons []string, err error) {
	t.Helper()
	return resolveFile(t, file, localApprover{approved: approved})
}

// resolveFile plans a pipeline file and resolves its approvals. It returns the names of the steps that would run, and the
// reasons for everything that is skipped. A skipped job appears in runs as "NAME skipped".
func resolveFile(t *testing.T, file string, approver localApprover) (runs, reasons []string, err error) {
	t.Helper()
	f, err := pipeline.Read("narwhal.yml", []byte(file), pipeline.Options{})
	if err != nil {
		t.Fatal(err)
	}
	p, err := f.Plan(pipeline.Facts{})
	if err != nil {
		t.Fatal(err)
	}
	if approver.job != "" {
		selected, err := selectJobs(p.Jobs, approver.job)
		if err != nil {
			t.Fatal(err)
		}
		p.Jobs = slices.DeleteFunc(p.Jobs, func(j pipeline.Job) bool { return !selected[j.Name] })
	}
	if _, err := approver.resolve(p.Jobs); err != nil {
		return nil, nil, err
	}
	for _, j := range p.Jobs {
		if j.Skip != "" {
			runs, reasons = append(runs, j.Name+" skipped"), append(reasons, j.Skip)
			continue
		}
		for _, s := range j.Steps {
			switch {
			case s.When.Manual:
				t.Errorf("step %s is still manual", s.Name)
			case s.Skip == "":
				runs = append(runs, s.Name)
			default:
				reasons = append(reasons, s.Name+": "+s.Skip)
			}
		}
	}
	return runs, reasons, nil
}

const manualStepsFile = `
jobs:
  a:
    steps:
      - {name: test, command: x}
      - {name: ship it, when: manual, command: x}
      - {name: smoke, command: x}
      - {name: notify, when: always, command: x}
      - {name: alert, when: on_failure, command: x}
      - {name: open, when: manual, needs: [smoke], command: x}
      - {name: lint, needs: [test], command: x}
      - {name: last, command: x}
  b: {needs: [a], steps: [{name: b, command: x}]}
  c: {needs: [b], steps: [{name: c, command: x}]}
  d: {needs: [a], when: always, steps: [{name: d, command: x}]}
`

func TestUnapprovedStepsAreSkipped(t *testing.T) {
	for _, c := range []struct {
		file     string
		approved []string
		runs     string
	}{
		{manualStepsFile, nil, "test, notify, alert, lint, b skipped, c, d"},
		{manualStepsFile, []string{"ship it"}, "test, ship it, smoke, notify, alert, lint, b skipped, c, d"},
		{manualStepsFile, []string{"open"}, "test, notify, alert, lint, b skipped, c, d"},
		{manualStepsFile, []string{"open", "ship it"}, "test, ship it, smoke, notify, alert, open, lint, last, b, c, d"},
		// A step or job that may fail blocks nothing.
		{strings.ReplaceAll(manualStepsFile, "when: manual", "when: manual, allow_failure: true"), nil,
			"test, smoke, notify, alert, lint, last, b, c, d"},
		{strings.Replace(manualStepsFile, "  a:\n", "  a:\n    allow_failure: true\n", 1), nil,
			"test, notify, alert, lint, b, c, d"},
	} {
		runs, reasons, err := resolveAll(t, c.file, c.approved...)
		if got := strings.Join(runs, ", "); err != nil || got != c.runs {
			t.Errorf("approved %q: runs %s; want %s (%v)\n%s", c.approved, got, c.runs, err, strings.Join(reasons, "\n"))
		}
	}
	_, reasons, _ := resolveAll(t, manualStepsFile, "open")
	for _, want := range []string{
		"ship it: it requires approval: run it with `narwhal run --approve 'ship it'`",
		"smoke: it needs ship it, which requires approval: run it with `narwhal run --approve 'ship it'`",
		"it needs a, whose step ship it requires approval: run it with `narwhal run --approve 'ship it'`",
	} {
		if !slices.Contains(reasons, want) {
			t.Errorf("reason %q is missing from\n%s", want, strings.Join(reasons, "\n"))
		}
	}
}

func TestApproveRejectsOtherNames(t *testing.T) {
	_, _, err := resolveAll(t, manualStepsFile, "test")
	if want := `--approve test: not a manual job or step; valid names: ship it, open`; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
	_, _, err = resolveAll(t, "steps: [{command: x}]", "test")
	if want := `--approve test: no job or step requires approval`; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

const manualJobsFile = `
jobs:
  test: {when: {event: tag}, steps: [{name: test, command: x}]}
  gate: {needs: [test], when: manual, steps: [{name: gate, command: x}]}
  build: {needs: [gate], steps: [{name: build, command: x}, {name: sign, when: manual, command: x}]}
  ship: {needs: [build], when: manual, steps: [{name: ship, command: x}, {name: notify, when: manual, command: x}, {name: finish, command: x}]}
`

// Asking for a job approves that job, but no other job and none of its steps.
func TestRequestedJobIsApproved(t *testing.T) {
	for _, c := range []struct {
		job      string
		approved []string
		runs     string
		wantErr  string
	}{
		{"test", nil, "test", ""},
		{"gate", nil, "test, gate", ""},
		{"ship", nil, "", "cannot run job ship: it needs build, whose step sign requires approval: " +
			"run it with `narwhal run ship --approve sign`"},
		{"ship", []string{"sign"}, "", "cannot run job ship: it needs build: it needs gate: it requires approval: " +
			"run it with `narwhal run ship --approve gate`"},
		{"ship", []string{"gate"}, "", "cannot run job ship: it needs build, whose step sign requires approval: " +
			"run it with `narwhal run ship --approve sign`"},
		{"ship", []string{"gate", "sign"}, "test, gate, build, sign, ship", ""},
		{"ship", []string{"gate", "sign", "notify"}, "test, gate, build, sign, ship, notify, finish", ""},
		{"ship", []string{"test"}, "", "--approve test: not a manual job or step; valid names: gate, sign, ship, notify"},
		{"", []string{"gate", "sign"}, "test skipped, gate, build, sign, ship skipped", ""},
	} {
		runs, reasons, err := resolveFile(t, manualJobsFile, localApprover{job: c.job, approved: c.approved})
		got := strings.Join(runs, ", ")
		if c.wantErr == "" && (err != nil || got != c.runs) || c.wantErr != "" && fmt.Sprint(err) != c.wantErr {
			t.Errorf("job %q, approved %q: runs %s, error %v\n%s", c.job, c.approved, got, err, strings.Join(reasons, "\n"))
		}
	}
}

const skippedNeedsFile = `
jobs:
  gate: {when: manual, steps: [{name: gate, command: x}]}
  start: {trigger: {repo: acme/deploy, inputs: {a: b}}}
  strict: {needs: [start], steps: [{name: strict, command: x}]}
  lenient: {needs: [{job: gate, optional: true}, {job: start, optional: true}], steps: [{name: lenient, command: x}]}
`

func TestRequestedJobWithSkippedNeeds(t *testing.T) {
	runs, _, err := resolveFile(t, skippedNeedsFile, localApprover{job: "lenient"})
	if got, want := strings.Join(runs, ", "), "gate skipped, start skipped, lenient"; err != nil || got != want {
		t.Errorf("with optional needs: runs %s; want %s (%v)", got, want, err)
	}
	if runs, _, err := resolveFile(t, skippedNeedsFile, localApprover{job: "strict"}); err == nil {
		t.Errorf("the build would pass without the requested job: runs %q", runs)
	}
}

func TestTriggerNoteOmitsUnknownValues(t *testing.T) {
	trigger := &pipeline.Trigger{Repo: "acme/deploy", Inputs: map[string]string{"version": ""}}
	notes, err := localApprover{}.resolve([]pipeline.Job{
		{Name: "known", Trigger: trigger},
		{Name: "placeholder", Trigger: trigger, Deferred: &pipeline.Deferred{}},
	})
	if err != nil || len(notes) != 2 || !strings.Contains(notes[0], "version=") ||
		!strings.Contains(notes[1], "acme/deploy") || strings.Contains(notes[1], "version=") {
		t.Errorf("got %q, %v", notes, err)
	}
}

func TestSkippedJobDoesNotHideAnUnapprovedStep(t *testing.T) {
	runs, _, err := resolveAll(t, `
jobs:
  deploy: {needs: [{job: migrate, optional: true}], steps: [{name: deploy, command: x}]}
  migrate: {needs: [test], when: {event: tag}, steps: [{name: migrate, command: x}]}
  test: {steps: [{name: unit, command: x}, {name: check, when: manual, command: x}]}
`)
	if got, want := strings.Join(runs, ", "), "deploy skipped, migrate skipped, unit"; got != want || err != nil {
		t.Errorf("runs %s; want %s (%v)", got, want, err)
	}
}

func TestOptionalNeedDoesNotBypassApproval(t *testing.T) {
	for when, want := range map[string]string{
		"manual":                     "gate skipped, deploy skipped",
		"{event: tag, manual: true}": "gate skipped, deploy",
	} {
		runs, _, err := resolveAll(t, `
jobs:
  gate: {when: `+when+`, steps: [{name: gate, command: x}]}
  deploy: {needs: [{job: gate, optional: true}], steps: [{name: deploy, command: x}]}
`)
		if got := strings.Join(runs, ", "); got != want || err != nil {
			t.Errorf("when: %s: runs %s; want %s (%v)", when, got, want, err)
		}
	}
}

func TestUnapprovedJobStartsNoDeployment(t *testing.T) {
	runs, _, err := resolveAll(t, `
jobs:
  gate: {matrix: {n: [1, 2]}, when: manual, steps: [{name: gate, command: x}]}
  deploy: {needs: [gate], steps: [{name: deploy, command: x}]}
  publish: {needs: [gate], if: "!failure() && !cancelled()", steps: [{name: publish, command: x}]}`, "gate (1)")
	if want := "gate, gate (2) skipped, deploy skipped, publish skipped"; err != nil || strings.Join(runs, ", ") != want {
		t.Errorf("runs %q; want %s (%v)", runs, want, err)
	}
}
