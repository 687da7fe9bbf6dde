package importer

// This file runs converted pipelines in the state machine. The files outcomes_*_test.go state the rules of the original
// systems, and compare the jobs that run.

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// files holds the files of a repository, by name.
type files map[string]string

func (all files) tree() fstest.MapFS {
	repo := fstest.MapFS{}
	for name, text := range all {
		repo[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return repo
}

// convert converts all CI files, which must have one format.
func (all files) convert(t *testing.T) (draft.Result, *pipeline.File) {
	t.Helper()
	repo := all.tree()
	format := Formats()[slices.IndexFunc(Formats(), func(f Format) bool { return f.Find(repo) != nil })]
	var inputs []source.File
	for _, name := range format.Find(repo) {
		inputs = append(inputs, source.File{Name: name, Data: repo[name].Data})
	}
	result, err := format.Convert(repo, inputs)
	if err != nil {
		t.Fatal(err)
	}
	file, err := pipeline.Read("narwhal.yml", result.YAML, pipeline.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return result, file
}

// trial is one build of a pipeline.
type trial struct {
	pullRequest bool
	ends        map[string]fsm.Status // how each job ends if it runs; the default is Passed
	approve     []string              // the manual jobs that a user starts
	// run, if set, is called for each job that runs, and returns its outputs.
	run func(*pipeline.Job) map[string]string
}

func (tr trial) end(job string) fsm.Status {
	if status, ok := tr.ends[job]; ok {
		return status
	}
	return fsm.Passed
}

// trials returns each combination of an event and of the ways in which the jobs a and b can end.
func trials() (all []trial) {
	ends := []fsm.Status{fsm.Passed, fsm.Failed, fsm.Canceled}
	for _, a := range ends {
		for _, b := range ends {
			both := map[string]fsm.Status{"a": a, "b": b}
			all = append(all, trial{ends: both}, trial{ends: both, pullRequest: true})
		}
	}
	return all
}

// machine drives the state machine as a node and a user would.
type machine struct {
	t     *testing.T
	state *fsm.State
}

func (m *machine) apply(c fsm.Command) fsm.Result {
	m.t.Helper()
	c.At = time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	state, results := fsm.Apply(m.state, m.state.Index()+1, 1, []fsm.Command{c})
	if results[0].Err != nil {
		m.t.Fatal(results[0].Err)
	}
	m.state = state
	return results[0]
}

func (m *machine) finish(id fsm.JobID, o fsm.Outcome) {
	m.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, Node: "n1", Incarnation: 1, N: 1}})
	j, _ := m.state.Job(id)
	attempt, _ := j.Current()
	m.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(attempt), Outcome: o}})
}

// planFollowUp ends a follow-up plan job with the jobs that replace its placeholder.
func (m *machine) planFollowUp(file *pipeline.File, facts pipeline.Facts, j *fsm.Job) {
	given := *facts.Expressions
	given.State, given.Needs = m.state.WorkflowNeeds(j)
	facts.Expressions = &given
	facts.FollowUp = &pipeline.FollowUp{Deferred: j.Placeholder.Deferred, Outputs: map[string]string{}}
	for _, need := range given.Needs {
		for name, value := range need.Outputs {
			facts.FollowUp.Outputs["needs."+need.Key+".outputs."+name] = value
		}
	}
	plan, err := file.Plan(facts)
	if err != nil {
		m.t.Fatal(err)
	}
	m.finish(j.ID, fsm.Outcome{Status: fsm.Passed, Plan: &plan})
}

// planned is a file with its first plan for a build.
type planned struct {
	file  *pipeline.File
	facts pipeline.Facts
	plan  pipeline.Pipeline
}

func planFor(t *testing.T, file *pipeline.File, facts pipeline.Facts) *planned {
	t.Helper()
	plan, err := file.Plan(facts)
	if err != nil {
		t.Fatal(err)
	}
	return &planned{file, facts, plan}
}

// runJobs runs a plan until no job can start. It returns the sorted names of the jobs that ran.
func runJobs(t *testing.T, p *planned, tr trial) (ran []string) {
	m := machine{t, fsm.New()}
	m.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	m.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Incarnation: 1,
		Capacity: pipeline.Resources{CPU: 64_000, Memory: 64 << 30}}}})
	commit := fsm.Commit{Repo: "acme/api", CloneURL: "git://acme/api", SHA: "a1", Ref: "refs/heads/main",
		Event: fsm.EventPush}
	build := m.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: commit.Key(), Commit: commit}}).Build
	m.finish(fsm.JobID{Build: build}, fsm.Outcome{Status: fsm.Passed, Plan: &p.plan})
	for {
		jobs := slices.Collect(m.state.Jobs(build))
		i := slices.IndexFunc(jobs, func(j *fsm.Job) bool {
			return j.Status == fsm.Queued || j.Status == fsm.Held && slices.Contains(tr.approve, j.Name)
		})
		if i < 0 {
			slices.Sort(ran)
			return ran
		}
		switch j := jobs[i]; {
		case j.Status == fsm.Queued && j.IsFollowUp():
			m.planFollowUp(p.file, p.facts, j)
		case j.Status == fsm.Held:
			m.apply(fsm.Command{DecideJob: &fsm.DecideJob{Job: j.ID, Approve: true, By: "alice"}})
		case tr.end(j.Name) == fsm.Canceled:
			ran = append(ran, j.Name)
			m.apply(fsm.Command{CancelJob: &fsm.CancelJob{Job: j.ID, By: "alice"}})
		default:
			ran = append(ran, j.Name)
			outcome := fsm.Outcome{Status: tr.end(j.Name)}
			if tr.run != nil {
				outcome.Outputs = tr.run(j.Spec)
			}
			m.finish(j.ID, outcome)
		}
	}
}

func factsOf(pullRequest bool) pipeline.Facts {
	if pullRequest {
		return withContexts(sampleBuilds()[3])
	}
	return withContexts(sampleBuilds()[0])
}

// withContexts adds the facts that expressions read. The build has the named secrets.
func withContexts(facts pipeline.Facts, secrets ...string) pipeline.Facts {
	event := strings.NewReplacer("tag", "push", "manual", "workflow_dispatch").Replace(facts.Event)
	facts.Expressions = &jobspec.Facts{
		Contexts: expr.Map().With("github", expr.Strings(map[string]string{"event_name": event, "ref": facts.Ref})),
		IsSet:    func(_, name string) bool { return slices.Contains(secrets, name) },
	}
	return facts
}

// compareJobs converts a repository, and returns false if that reports a problem. Otherwise the same jobs must run as in
// original, which returns nil for a build that the system rejects. After a cancellation, narwhal may run fewer.
func compareJobs(t *testing.T, input files, all []trial, original func(trial) map[string]bool) bool {
	t.Helper()
	result, file := input.convert(t)
	if len(result.Problems) > 0 {
		return false
	}
	plans := map[bool]*planned{false: planFor(t, file, factsOf(false)), true: planFor(t, file, factsOf(true))}
	seen := map[string]bool{}
	for _, tr := range all {
		ran := original(tr)
		want, key := slices.Sorted(maps.Keys(ran)), fmt.Sprint(tr.pullRequest, tr.approve)
		for _, job := range want {
			key += job + string(tr.end(job))
		}
		if seen[key] { // the trials differ only in jobs that must not run
			continue
		}
		seen[key] = true
		got := runJobs(t, plans[tr.pullRequest], tr)
		canceled := slices.ContainsFunc(want, func(job string) bool { return tr.end(job) == fsm.Canceled })
		onlyFewer := !slices.ContainsFunc(got, func(job string) bool { return !ran[job] })
		if ran == nil || !slices.Equal(got, want) && (!canceled || !onlyFewer) {
			t.Fatalf("%+v: %v ran, want %v\n%s\n%s", tr, got, want, input, result.YAML)
		}
	}
	return true
}

// idioms holds the names of the cases that must be converted, and not merely reported.
type idioms []string

func (all *idioms) converted(parts ...string) {
	name := strings.Join(parts, " | ")
	*all = slices.DeleteFunc(*all, func(idiom string) bool { return idiom == name })
}

func (all *idioms) check(t *testing.T) {
	t.Helper()
	for _, name := range *all {
		t.Errorf("not converted: %s", name)
	}
}

func flowList(names []string) string { return fmt.Sprintf("[%s]", strings.Join(names, ", ")) }
