package sched

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// dynamicBuild runs the builds of one pipeline file on the state machine, and plans as a node does.
type dynamicBuild struct {
	t      *testing.T
	s      *fsm.State
	file   string
	id     fsm.BuildID
	result func(w *link.Work) fsm.Outcome // of a job that runs steps
	ran    []*link.Work                   // in the current build
	pick   func(n int) int                // chooses among the queued jobs
}

func newDynamicBuild(t *testing.T, file string, result func(*link.Work) fsm.Outcome) *dynamicBuild {
	d := &dynamicBuild{t: t, s: fsm.New(), file: file, result: result, pick: func(int) int { return 0 }}
	d.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	d.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Capacity: pipeline.Resources{CPU: 8000, Memory: 8 << 30}}}})
	d.start(fsm.AddBuild{})
	return d
}

// apply applies a command as it comes out of the Raft log, and checks the invariants.
func (d *dynamicBuild) apply(c fsm.Command) fsm.Result {
	d.t.Helper()
	data, err := fsm.EncodeCommand(c)
	d.must(err)
	data, err = fsm.JoinEntry([][]byte{data})
	d.must(err)
	commands, err := fsm.DecodeEntry(data)
	d.must(err)
	var results []fsm.Result
	d.s, results = fsm.Apply(d.s, d.s.Index()+1, 1, commands)
	d.must(results[0].Err)
	d.must(d.s.Verify())
	return results[0]
}

func (d *dynamicBuild) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatalf("%v\n%s", err, d)
	}
}

func (d *dynamicBuild) start(c fsm.AddBuild) {
	c.Key, c.RetryOf = fmt.Sprint("key", d.id), d.id
	c.Commit = fsm.Commit{Repo: "acme/api", SHA: "a", Ref: "refs/heads/main", Event: fsm.EventManual}
	d.id, d.ran = d.apply(fsm.Command{AddBuild: &c}).Build, nil
}

// assign places a queued job. ok is false if there is none.
func (d *dynamicBuild) assign() (ref fsm.AttemptRef, ok bool) {
	queued := slices.DeleteFunc(slices.Collect(d.s.Jobs(d.id)), func(j *fsm.Job) bool { return j.Status != fsm.Queued })
	if len(queued) == 0 {
		return ref, false
	}
	j := queued[d.pick(len(queued))]
	d.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: j.ID, N: len(j.Attempts) + 1, Node: "n1"}})
	j, _ = d.s.Job(j.ID)
	a, _ := j.Current()
	return j.Ref(a), true
}

func (d *dynamicBuild) finish(ref fsm.AttemptRef) {
	w := Work(d.s, ref)
	var o fsm.Outcome
	if w.Kind == fsm.KindRun {
		o, d.ran = d.result(w), append(d.ran, w)
	} else if p, err := d.plan(w.FollowUp); err != nil {
		o = fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig, Message: err.Error()}
	} else {
		o = fsm.Outcome{Status: fsm.Passed, Plan: &p}
	}
	d.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: o}})
}

func (d *dynamicBuild) plan(followUp *pipeline.FollowUp) (p pipeline.Pipeline, err error) {
	var f *pipeline.File
	if followUp != nil && followUp.Generator != nil {
		f, err = pipeline.ReadGenerated(followUp.Generator, pipeline.Options{}, nil)
	} else {
		f, err = pipeline.Read("narwhal.yml", []byte(d.file), pipeline.Options{})
	}
	if err != nil {
		return p, err
	}
	return f.Plan(pipeline.Facts{Event: "manual", Branch: "main", FollowUp: followUp})
}

// run runs jobs until none is queued, and continues with a state that is restored from a snapshot.
func (d *dynamicBuild) run() *fsm.Build {
	for ref, ok := d.assign(); ok; ref, ok = d.assign() {
		d.finish(ref)
	}
	var snapshot bytes.Buffer
	_, err := d.s.WriteTo(&snapshot)
	d.must(err)
	d.s, err = fsm.Restore(&snapshot)
	d.must(err)
	b, _ := d.s.Build(d.id)
	return b
}

func (d *dynamicBuild) job(name string) *fsm.Job {
	d.t.Helper()
	for j := range d.s.Jobs(d.id) {
		if j.Name == name {
			return j
		}
	}
	d.t.Fatalf("no job %s in\n%s", name, d)
	return nil
}

func (d *dynamicBuild) String() string {
	var b strings.Builder
	for j := range d.s.Jobs(d.id) {
		fmt.Fprintf(&b, "%s %s: %s %s, needs %v\n", j.ID, j.Name, j.Status, j.Message, j.Needs)
	}
	return b.String()
}

// expect runs the build, and checks its status and the jobs that ran steps.
func (d *dynamicBuild) expect(status fsm.Status, ran ...string) {
	d.t.Helper()
	b := d.run()
	var names []string
	for _, w := range d.ran {
		names = append(names, w.Name)
	}
	if b.Status != status || !slices.Equal(names, ran) {
		d.t.Fatalf("the build is %s after %q; want %s after %q\n%s", b.Status, names, status, ran, d)
	}
}

// results returns a dynamicBuild.result that takes the outcomes from a map, in which the default is a pass.
func results(byName map[string]fsm.Outcome) func(*link.Work) fsm.Outcome {
	return func(w *link.Work) fsm.Outcome {
		o := byName[w.Name]
		if o.Status == "" {
			o.Status = fsm.Passed
		}
		return o
	}
}

func outputs(name, value string) fsm.Outcome {
	return fsm.Outcome{Outputs: map[string]string{name: value}}
}

func generates(t *testing.T, text string) fsm.Outcome {
	packed, err := pipeline.PackGenerated([]byte(withSteps(text)))
	if err != nil {
		t.Fatal(err)
	}
	return fsm.Outcome{Generated: packed}
}

func withSteps(text string) string { return strings.ReplaceAll(text, "STEPS", "steps: [{command: x}]") }

var jobFailure = fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: 1}

func TestOutputsReachLaterJobs(t *testing.T) {
	d := newDynamicBuild(t, withSteps(`jobs:
  a: {matrix: {n: [1, 2, 3]}, STEPS}
  never: {when: {tag: v1}, STEPS}
  use:
    needs: [a, {job: never, optional: true}]
    image: ${needs.a.outputs.host}/app
    env: {SKIPPED: "${needs.never.outputs.x}", UNSET: "${needs.a.outputs.unset}"}
    STEPS
  no: {needs: [a], when: {env: {needs.a.outputs.host: other}, manual: true}, STEPS}
  ask: {needs: [a], when: {env: {needs.a.outputs.host: "two.*"}, manual: true}, STEPS}
  after: {needs: [no], STEPS}`), results(map[string]fsm.Outcome{
		"a (1)": outputs("host", "one.example"), "a (2)": outputs("host", "two.example"), "a (3)": outputs("host", ""),
	}))
	for _, host := range []string{"one.example", "two.example"} {
		d.apply(fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Name: fsm.RegistrySecret(host), Sealed: []byte("x")}}})
	}
	d.expect(fsm.Running, "a (1)", "a (2)", "a (3)", "use")
	if w := d.ran[3]; w.Spec.Image != "two.example/app" || len(w.Registries) != 1 || w.Registries["two.example"] == nil {
		t.Errorf("image %s has credentials for %v", w.Spec.Image, w.Registries)
	}
	if d.job("no").Status != fsm.Skipped || d.job("after").Status != fsm.Skipped || d.job("ask").Status != fsm.Held {
		t.Errorf("got\n%s", d)
	}
	if b, _ := d.s.Build(d.id); b.Verdict != fsm.Passed {
		t.Errorf("verdict = %s", b.Verdict)
	}
	const lost = `the different value of job "a (1)" is lost`
	d.expectWarnings(lost, "unset", lost, lost)
}

func TestRetryWithMatrixFromOutput(t *testing.T) {
	byName := map[string]fsm.Outcome{"lint": jobFailure, "a": outputs("m", "[1, 2]"), "each (2)": jobFailure}
	d := newDynamicBuild(t, withSteps(`jobs:
  lint: {STEPS}
  a: {STEPS}
  each: {needs: [a], matrix: {n: "${needs.a.outputs.m}"}, STEPS}
  report: {needs: [lint, each], STEPS}`), results(byName))
	d.expect(fsm.Failed, "lint", "a", "each (1)", "each (2)")

	// report was canceled before the matrix was known, and must still wait for it.
	delete(byName, "lint")
	d.start(fsm.AddBuild{Failed: true})
	d.expect(fsm.Failed, "lint", "each (2)")

	delete(byName, "each (2)")
	d.start(fsm.AddBuild{RetryJob: d.job("each (2)").ID.Seq})
	d.expect(fsm.Passed, "each (2)", "report")

	byName["a"] = outputs("m", "[3]")
	d.start(fsm.AddBuild{RetryJob: d.job("a").ID.Seq})
	d.expect(fsm.Passed, "a", "each (3)", "report")
	if strings.Contains(d.String(), "each (1)") {
		t.Errorf("the jobs of the old matrix remain:\n%s", d)
	}

	byName["a"] = outputs("m", "[]")
	d.start(fsm.AddBuild{RetryJob: d.job("a").ID.Seq})
	d.expect(fsm.Passed, "a", "report")
}

const generatorFile = `jobs:
  g: {generate: jobs.yml, STEPS}
  report: {needs: [g], STEPS}`

func TestGeneratedJobs(t *testing.T) {
	byName := map[string]fsm.Outcome{
		"g":   generates(t, "jobs:\n  a: {step: []}"),
		"g/a": outputs("v", "1.0"),
		"g/b": generates(t, "jobs: {deep: {STEPS}}"),
	}
	d := newDynamicBuild(t, withSteps(generatorFile), results(byName))
	d.expect(fsm.Errored, "g")
	if message := d.job("plan g").Message; !strings.Contains(message, "jobs.yml:2:7: unknown key") {
		t.Errorf("message = %q", message)
	}

	byName["g"] = generates(t, `jobs:
  a: {STEPS}
  b: {needs: [a], image: "app:${needs.a.outputs.v}", generate: more.yml, STEPS}
  skipped: {when: {tag: v1}, STEPS}`)
	byName["g/b/deep"] = jobFailure
	d.start(fsm.AddBuild{Failed: true})
	d.expect(fsm.Failed, "g", "g/a", "g/b", "g/b/deep")
	if image := d.ran[2].Spec.Image; image != "app:1.0" {
		t.Errorf("image = %q", image)
	}

	delete(byName, "g/b/deep")
	d.start(fsm.AddBuild{Failed: true})
	d.expect(fsm.Passed, "g/b/deep", "report")

	byName["g"] = fsm.Outcome{} // as from a node of an older release
	d.start(fsm.AddBuild{RetryJob: d.job("g").ID.Seq})
	d.expect(fsm.Errored, "g")
}

func TestGeneratedJobsInheritLabels(t *testing.T) {
	d := newDynamicBuild(t, withSteps("jobs: {g: {labels: {zone: dmz}, generate: jobs.yml, STEPS}}"),
		results(map[string]fsm.Outcome{"g": generates(t, "jobs: {a: {STEPS}, b: {labels: {zone: dmz}, STEPS}}")}))
	d.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
		ID: "n1", Labels: map[string]string{"zone": "dmz"}, Capacity: pipeline.Resources{CPU: 8000, Memory: 8 << 30},
	}}})
	d.expect(fsm.Passed, "g", "g/a", "g/b")
	for _, w := range d.ran {
		if w.Spec.Labels["zone"] != "dmz" {
			t.Errorf("job %s has the labels %v", w.Name, w.Spec.Labels)
		}
	}
}

func TestCanceledBuildGetsNoJobs(t *testing.T) {
	for finished := 1; finished <= 2; finished++ { // cancel during the generator, and during its plan job
		d := newDynamicBuild(t, withSteps("jobs: {g: {generate: jobs.yml, STEPS}}"),
			results(map[string]fsm.Outcome{"g": generates(t, "jobs: {a: {STEPS}}")}))
		for range finished {
			ref, _ := d.assign()
			d.finish(ref)
		}
		ref, _ := d.assign()
		d.apply(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: d.id, By: "ann"}})
		d.finish(ref)
		d.expect(fsm.Canceled, "g")
	}
}

func TestBuildKeepsItsSlotWhilePlanning(t *testing.T) {
	d := newDynamicBuild(t, withSteps("concurrency: all\njobs: {g: {generate: jobs.yml, STEPS}}"),
		results(map[string]fsm.Outcome{"g": generates(t, "jobs: {a: {STEPS}}")}))
	for range 3 {
		ref, _ := d.assign()
		if d.finish(ref); ref.Job.Seq > 0 && len(d.s.Slots("all").Holders) != 1 {
			t.Fatalf("the slot is free after job %s", ref.Job)
		}
	}
}

func TestLimitsOfBuild(t *testing.T) {
	d := newDynamicBuild(t, withSteps("jobs: {a: {parallel: 17, STEPS}}"), func(*link.Work) fsm.Outcome {
		o := outputs("v", strings.Repeat("x", pipeline.MaxOutputBytes-1))
		o.Status, o.Summary = fsm.Passed, strings.Repeat("x", pipeline.MaxSummary)
		return o
	})
	d.run()
	if d.job("a (16/17)").Status != fsm.Passed || d.job("a (17/17)").Status != fsm.Errored ||
		len(d.job("a (4/17)").Summary) != pipeline.MaxSummary || !strings.Contains(d.job("a (5/17)").Summary, "omitted") {
		t.Errorf("got\n%s", d)
	}

	many := generates(t, "jobs: {a: {parallel: 256, when: {tag: v1}, STEPS}}")
	many.Status = fsm.Passed
	d = newDynamicBuild(t, withSteps("jobs: {g: {parallel: 4, generate: j.yml, STEPS}}"), func(*link.Work) fsm.Outcome { return many })
	if b := d.run(); b.Status != fsm.Errored || b.Jobs > fsm.MaxBuildJobs || !strings.Contains(b.Message, "the limit is 1024") {
		t.Errorf("the build is %s with %d jobs: %s", b.Status, b.Jobs, b.Message)
	}
}

// TestRandomDynamicBuilds runs jobs in a random order, with random failures and retries. Whenever the last job runs, the
// build must have exactly one passed job of each name.
func TestRandomDynamicBuilds(t *testing.T) {
	file := withSteps(`jobs:
  a: {STEPS}
  each: {needs: [a], matrix: {n: "${needs.a.outputs.m}"}, fail_fast: true, STEPS}
  g: {needs: [a], matrix: {n: [1, 2]}, env: {M: "${needs.a.outputs.m}"}, generate: j.yml, STEPS}
  last: {needs: [each, g], env: {M: "${needs.each.outputs.m}"}, STEPS}`)
	pass := generates(t, `jobs: {x: {STEPS}, y: {needs: [x], env: {M: "${needs.x.outputs.m}"}, STEPS}}`)
	pass.Status, pass.Outputs = fsm.Passed, map[string]string{"m": "[1, 2]"}
	want := []string{"a", "each (1)", "each (2)", "g (1)", "g (1)/x", "g (1)/y", "g (2)", "g (2)/x", "g (2)/y"}
	for seed := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, 1))
		d := newDynamicBuild(t, file, nil)
		d.pick = random.IntN
		d.result = func(w *link.Work) fsm.Outcome {
			var passed []string
			for j := range d.s.Jobs(d.id) {
				if j.Kind == fsm.KindRun && j.Status == fsm.Passed {
					passed = append(passed, j.Name)
				}
			}
			if slices.Sort(passed); w.Name == "last" && (!slices.Equal(passed, want) || w.Spec.Env["M"] != "[1, 2]") {
				t.Fatalf("seed %d: the last job runs with %q after %q\n%s", seed, w.Spec.Env, passed, d)
			}
			if random.IntN(6) == 0 {
				return jobFailure
			}
			return pass
		}
		for range 5 {
			b := d.run()
			if b.Status == fsm.Passed && d.job("last").Status != fsm.Passed {
				t.Fatalf("seed %d: the build passed without its last job\n%s", seed, d)
			}
			j, _ := d.s.Job(fsm.JobID{Build: d.id, Seq: 1 + random.Uint32N(b.Jobs-1)})
			if b.Status == fsm.Passed || j.Status == fsm.Passed {
				d.start(fsm.AddBuild{RetryJob: j.ID.Seq})
			} else {
				d.start(fsm.AddBuild{Failed: true})
			}
		}
	}
}
