package outcomes

// This file has the leader's loops and the node. The node runs real plan jobs, and takes the exits of other jobs from
// the scenario.

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
	"github.com/codepr/narwhal/sched"
)

type attempt struct {
	ref   fsm.AttemptRef
	work  *link.Work
	reuse *fsm.ReuseReport
}

// settle starts the jobs that the scheduler selects, one at a time: first plan jobs before all others, then the oldest.
func (c *cluster) settle() {
	for {
		commands, _ := sched.Decide(c.state, sched.Observations{Fleet: c.fleet}, c.calendar, c.now)
		if len(commands) > 0 && commands[0].AssignJob == nil {
			c.must(commands[0])
			continue
		}
		for _, j := range sched.Triggers(c.state) {
			commands = append(commands, fsm.Command{TriggerBuild: new(c.trigger(j))})
		}
		if len(commands) == 0 {
			return
		}
		next := slices.MinFunc(commands, func(a, b fsm.Command) int {
			x, y := jobOf(a), jobOf(b)
			return cmp.Or(cmp.Compare(c.rank(x), c.rank(y)), cmp.Compare(x.Build, y.Build), cmp.Compare(x.Seq, y.Seq))
		})
		if next.AssignJob == nil {
			c.must(next)
			continue
		}
		c.assign(*next.AssignJob)
		c.begin(next.AssignJob.Job)
	}
}

// rank returns 0 for a first plan job, 1 for the follow-up plan job of a workflow, and 2 for other jobs.
func (c *cluster) rank(id fsm.JobID) int {
	if j, _ := c.state.Job(id); j.IsFollowUp() && j.Spec.Workflow != nil {
		return 1
	}
	return 2 * int(min(id.Seq, 1))
}

func (c *cluster) triggerHead(j *fsm.Job) fsm.TriggerBuild {
	target := ref{j.Spec.Trigger.Repo, branchPrefix + j.Spec.Trigger.Ref}
	return fsm.TriggerBuild{Job: j.ID, Commit: c.manualCommit(target, "")}
}

func jobOf(command fsm.Command) fsm.JobID {
	if command.AssignJob != nil {
		return command.AssignJob.Job
	}
	return command.TriggerBuild.Job
}

// begin starts the attempt of an assigned job.
func (c *cluster) begin(id fsm.JobID) {
	j, _ := c.state.Job(id)
	current, _ := j.Current()
	a := &attempt{ref: j.Ref(current)}
	a.work = sched.Work(c.state, a.ref)
	if current.Node.IsWorker() {
		c.sendToWorker(a)
	}
	if c.failStart(c, a) {
		return
	}
	if j.Kind == fsm.KindPlan {
		c.report(a, runner.Plan(c.ctx, c.checkout, a.ref, *a.work))
		return
	}
	if a.work.Refusal != "" {
		c.report(a, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseDenied, Message: a.work.Refusal})
		return
	}
	if c.grantsEngine && !a.work.Engine {
		panic(fmt.Errorf("job %s has no private engine", id))
	}
	c.must(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: a.ref}})
	c.attempts[id] = a
	if j.Spec.Reuse != nil {
		c.reuseResult(a)
	}
}

func (c *cluster) report(a *attempt, o fsm.Outcome) {
	if o.Packed != nil { // as when the entry is decoded
		plan, err := pipeline.Unpack(o.Packed)
		if err != nil {
			panic(err)
		}
		o.Plan, o.Packed = plan, nil
	}
	if c.bug != nil && o.Plan != nil {
		for i := range o.Plan.Jobs {
			c.bug(&o.Plan.Jobs[i], a.work.Commit)
		}
	}
	if c.isOnWorker(a) {
		o = c.receiveFromWorker(a, o)
	}
	c.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: a.ref, Outcome: o}})
}

// reuseResult ends an attempt if the state has a result for its inputs.
func (c *cluster) reuseResult(a *attempt) {
	w := a.work
	dir := w.Spec.Reuse.Paths[0]
	contents := c.git.commits[w.Commit.SHA].contents[strings.Index(directories, dir)]
	key, err := runner.InputKey(w, dir+"/file", strconv.Itoa(contents))
	if err != nil {
		panic(err)
	}
	a.reuse = &fsm.ReuseReport{Scope: w.ResultScopes[0], Key: key}
	if c.isOnWorker(a) && a.ref.Job.Build%2 == 0 { // a worker need not reuse a result, and can then store its own
		return
	}
	if r, ok := c.state.JobResult(w.Commit.Repo, w.ResultScopes, w.Name, key); ok && r.Key == key && !r.Failed && !w.MustRun {
		c.report(a, fsm.Outcome{
			Status: fsm.Passed, Steps: r.Steps, Outputs: r.Outputs, Generated: r.Generated,
			Reuse: &fsm.ReuseReport{Scope: r.Scope, Key: r.Key, From: &r.Job},
		})
	}
}

// finish reports the exit of a running job.
func (c *cluster) finish(j *fsm.Job, e *event) {
	a := c.attempts[j.ID]
	o := fsm.Outcome{Status: fsm.Passed, Reuse: a.reuse}
	if e.ShortLog {
		o.LogBytes, o.LogUnwritten, o.LogOneCopy = 100, 100, true
	}
	switch e.Exit {
	case exitLost:
		c.must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: a.ref, Message: "lost"}})
		return
	case exitUnstarted, exitShortage:
		c.report(a, fsm.Outcome{
			Status: fsm.Errored, Cause: fsm.CauseNodeLost,
			Unstarted: e.Exit == exitUnstarted, MemoryShortage: e.Exit == exitShortage,
		})
		return
	case exitDrained:
		c.must(fsm.Command{DrainNode: &fsm.DrainNode{Node: nodeID, Drain: true, Until: c.now}})
		c.must(fsm.Command{MoveAttempt: &fsm.MoveAttempt{Ref: a.ref}})
		c.must(fsm.Command{DrainNode: &fsm.DrainNode{Node: nodeID}})
		o.Status, o.Cause = fsm.Canceled, fsm.CauseCanceled
	case exitFail:
		o.Status, o.Cause, o.ExitCode = fsm.Failed, fsm.CauseFailure, 1
	case exitTemporary:
		o.Status, o.Cause, o.ExitCode = fsm.Failed, fsm.CauseFailure, 75
	case exitError:
		o.Status, o.Cause = fsm.Errored, fsm.CauseConfig
	case exitStopped:
		o.Status, o.Cause = fsm.Canceled, fsm.CauseCanceled
	}
	step := fsm.StepResult{Name: a.work.Spec.Steps[0].Name, Status: o.Status}
	if a.work.Spec.Steps[0].Skip != "" {
		step.Status = fsm.Skipped
	} else if o.Status == fsm.Passed || o.Status == fsm.Failed {
		o.Outputs = map[string]string{"flag": fmt.Sprint(e.Flag), "list": list(numbers(e.Count))}
	}
	if o.Steps = []fsm.StepResult{step}; o.Status == fsm.Passed && e.generated != "" {
		var err error
		if o.Generated, err = pipeline.PackGenerated([]byte(e.generated)); err != nil {
			panic(err)
		}
	}
	c.report(a, o)
}
