package testhistory

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/junit"
	"github.com/codepr/narwhal/pipeline"
)

const (
	repo    = "acme/api"
	mainRef = "refs/heads/main"
)

// cluster applies commands to a state, and archives its builds.
type cluster struct {
	t        *testing.T
	state    *fsm.State
	now      time.Time
	dir      string // of the store
	store    *history.Store
	archiver *history.Archiver
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), state: fsm.New(), now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	var err error
	if c.store, err = history.Open(c.dir, nil, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	c.archiver = history.NewArchiver(history.ArchiverConfig{
		Store: c.store, Window: 1, Log: slog.New(slog.DiscardHandler),
		State: func() *fsm.State { return c.state }, Now: func() time.Time { return c.now },
		Propose:   func(_ context.Context, command fsm.Command) error { c.apply(command); return nil },
		Replicate: func(context.Context, *fsm.Segment) error { return nil },
	})
	c.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	c.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
		ID: "n", Name: "n", Capacity: pipeline.Resources{CPU: 8000, Memory: 16 << 30, Disk: 100 << 30},
	}}})
	return c
}

func (c *cluster) apply(command fsm.Command) fsm.Result {
	c.t.Helper()
	c.now = c.now.Add(time.Second)
	command.At = c.now
	var results []fsm.Result
	if c.state, results = fsm.Apply(c.state, c.state.Index()+1, 1, []fsm.Command{command}); results[0].Err != nil {
		c.t.Fatal(results[0].Err)
	}
	return results[0]
}

// check calls verify with the builds in the state, and again after they have been archived. The reader's state has
// the given builds.
func (c *cluster) check(verify func(Reader), ids ...fsm.BuildID) {
	c.t.Helper()
	read := func() {
		c.t.Helper()
		v := c.store.View(c.t.Context(), c.state)
		if verify(Reader{v.StateWith(ids...), v}); v.Err() != nil {
			c.t.Fatal(v.Err())
		}
	}
	read()
	for range 3 {
		c.add(fsm.AddBuild{Commit: fsm.Commit{Repo: "other/repo", SHA: "0", Ref: mainRef, Event: fsm.EventPush}}, "test:")
	}
	c.now = c.now.Add(24 * time.Hour)
	for changed := true; changed; {
		var err error
		if changed, err = c.archiver.Archive(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
	}
	if e, ok := c.store.View(c.t.Context(), c.state).Lookup(1); !ok || !e.Archived() {
		c.t.Fatal("the first build was not archived")
	}
	read()
}

// run adds the builds of a script, one for each line:
//
//	SOURCE COMMIT | JOB: RESULTS | JOB: RESULTS
//
// SOURCE is a branch, "pr", "fork", "push" (narwhal push to main), "fork-main" and "pr-main" (which name main as their
// ref), "input" (main with an input), "nightly" (main with another pipeline file), or "retry" or "retry-failed" with a
// build's ID as COMMIT. A job named as in "test (1/2)" is a shard. See outcome for RESULTS; " > " separates attempts.
func (c *cluster) run(script string) (last fsm.BuildID) {
	c.t.Helper()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		parts := strings.Split(line, "|")
		source, sha, _ := strings.Cut(strings.TrimSpace(parts[0]), " ")
		last = c.add(c.addBuild(source, sha), parts[1:]...)
	}
	return last
}

func (c *cluster) addBuild(source, sha string) fsm.AddBuild {
	add := fsm.AddBuild{Commit: fsm.Commit{
		Repo: repo, CloneURL: "https://example.org/acme/api.git", SHA: sha, Ref: mainRef, Event: fsm.EventPush,
	}}
	switch commit := &add.Commit; source {
	case "retry", "retry-failed":
		if _, err := fmt.Sscan(sha, &add.RetryOf); err != nil {
			c.t.Fatal(err)
		}
		old, _ := c.state.Build(add.RetryOf)
		add.Commit, add.Failed = old.Commit, source == "retry-failed"
	case "pr", "fork":
		commit.Ref, commit.Event, commit.Fork = "refs/pull/7/head", fsm.EventPullRequest, source == "fork"
	case "pr-main", "fork-main":
		commit.Event, commit.Fork = fsm.EventPullRequest, source == "fork-main"
	case "push":
		commit.CloneURL, commit.Bundle, commit.Event = "", "bundle", fsm.EventManual
	case "input":
		commit.Event, add.Inputs = fsm.EventManual, map[string]string{"database": "old"}
	case "nightly":
		commit.Event, commit.Pipeline = fsm.EventSchedule, "nightly.yml"
	default:
		commit.Ref = "refs/heads/" + source
	}
	return add
}

func (c *cluster) add(add fsm.AddBuild, jobs ...string) fsm.BuildID {
	c.t.Helper()
	add.Key = fmt.Sprint(c.state.Index())
	if add.RetryOf == 0 && add.Commit.Event == fsm.EventPush && add.Commit.Repo == repo {
		add.Key = add.Commit.Key()
	}
	id := c.apply(fsm.Command{AddBuild: &add}).Build
	plan, attempts := &pipeline.Pipeline{}, make(map[string][]string)
	for _, text := range jobs {
		name, results, _ := strings.Cut(strings.TrimSpace(text), ":")
		attempts[name] = strings.Split(results, " > ")
		plan.Jobs = append(plan.Jobs, jobSpec(name, len(attempts[name])))
	}
	if !add.Failed {
		c.finish(fsm.JobID{Build: id}, 1, fsm.Outcome{Status: fsm.Passed, Plan: plan})
	}
	for j := range c.state.Jobs(id) {
		for i, results := range attempts[j.Name] {
			c.finish(j.ID, i+1, outcome(results))
		}
	}
	return id
}

func jobSpec(name string, attempts int) pipeline.Job {
	j := pipeline.Job{Name: name, Steps: []pipeline.Step{{Name: "step", Command: []string{"true"}}}}
	j.AllowFailure, j.Reuse = name == "allowed", &pipeline.Reuse{}
	j.Retry = &pipeline.Retry{Max: attempts - 1, When: []pipeline.Class{pipeline.Class(fsm.CauseFailure)}}
	if _, err := fmt.Sscanf(name[max(0, len(name)-4):], "%d/%d)", &j.Shard.Index, &j.Shard.Total); err == nil {
		j.Of = "test"
	}
	return j
}

func (c *cluster) finish(job fsm.JobID, n int, o fsm.Outcome) {
	c.t.Helper()
	c.now = c.now.Add(time.Hour) // longer than the delay before a retry
	c.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: job, N: n, Node: "n"}})
	ref := fsm.AttemptRef{Job: job, N: n, Token: fsm.Token{Index: c.state.Index()}}
	c.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: o}})
}

// outcome returns the outcome with these results: "+a" is a passed test, "-a" a failed one and "~a" a skipped one.
// "!lint" is a failed step and "=lint" a passed one. "counts" reduces the report to its totals, "reused" makes it that
// of job 1.1, and "canceled", "shortage" and "errored" set the status. "printed" marks the tests as from the output. "+a@f" is a test in the file f.
func outcome(results string) fsm.Outcome {
	o, reports := fsm.Outcome{Status: fsm.Passed}, junit.Reports{}
	for word := range strings.FieldsSeq(results) {
		if child, ok := map[byte]string{'+': "", '-': "<failure/>", '~': "<skipped/>"}[word[0]]; ok {
			name, file, _ := strings.Cut(word[1:], "@")
			reports.Add("report.xml", strings.NewReader(
				fmt.Sprintf(`<testsuite name="s"><testcase name=%q file=%q time="1">%s</testcase></testsuite>`, name, file, child)))
		}
		if status, ok := map[byte]fsm.Status{'=': fsm.Passed, '!': fsm.Failed}[word[0]]; ok {
			o.Steps = append(o.Steps, fsm.StepResult{Name: word[1:], Status: status})
		}
		if word[0] == '-' || word[0] == '!' {
			o.Status, o.Cause = fsm.Failed, fsm.CauseFailure
		}
	}
	switch o.Tests = reports.Report(); {
	case strings.Contains(results, "counts"):
		o.Tests = o.Tests.CountsOnly("too large")
	case strings.Contains(results, "printed"):
		o.Tests.FromOutput = true
	case strings.Contains(results, "reused"):
		o.Reuse = &fsm.ReuseReport{From: &fsm.JobID{Build: 1, Seq: 1}}
	case strings.Contains(results, "canceled"):
		o.Status, o.Cause = fsm.Canceled, fsm.CauseCanceled
	case strings.Contains(results, "shortage"):
		o.Status, o.Cause, o.MemoryShortage = fsm.Errored, fsm.CauseNodeLost, true
	case strings.Contains(results, "errored"):
		o.Status, o.Cause = fsm.Errored, fsm.CauseConfig
	}
	return o
}
