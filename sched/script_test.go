package sched

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

var rewrite = flag.Bool("rewrite", false, "update the expected output in testdata")

// TestScripts runs the scripts in testdata/*.txt. A script consists of blocks: commands, "----", and the expected
// output.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			env := newScriptEnv(t)
			var got strings.Builder
			for i, block := range strings.Split(strings.TrimSpace(string(data)), "\n\n") {
				input, _, _ := strings.Cut(block, "\n----")
				if i > 0 {
					got.WriteString("\n")
				}
				got.WriteString(input + "\n----\n")
				for line := range strings.SplitSeq(input, "\n") {
					if line != "" && !strings.HasPrefix(line, "#") {
						got.WriteString(env.line(strings.Fields(line)))
					}
				}
			}
			if *rewrite {
				if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got.String() != string(data) {
				t.Errorf("%s differs (-rewrite accepts it):\n%s", file, got.String())
			}
		})
	}
}

// scriptEnv holds a state, the leader's trackers and a clock.
type scriptEnv struct {
	t          *testing.T
	state      *fsm.State
	leases     *Leases
	calendar   *Calendar
	timeouts   *TimeoutTracker
	evictions  *Evictions
	wallOffset time.Duration // how far the wall clock is ahead of the monotonic clock
	now        time.Time
	index      uint64
}

func newScriptEnv(t *testing.T) *scriptEnv {
	env := &scriptEnv{
		t: t, state: fsm.New(), calendar: NewCalendar(), timeouts: NewTimeoutTracker(), evictions: NewEvictions(),
		now: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC),
	}
	env.leases = NewLeases(env.state, 6*time.Second, 15*time.Second, env.now)
	return env
}

// apply applies one entry, and fails the test if a command is rejected.
func (env *scriptEnv) apply(commands ...fsm.Command) {
	env.t.Helper()
	env.index++
	for i := range commands {
		commands[i].At = env.wall()
	}
	var results []fsm.Result
	env.state, results = fsm.Apply(env.state, env.index, 1, commands)
	for i, r := range results {
		if r.Err != nil {
			env.t.Fatalf("%+v rejected: %v", commands[i], r.Err)
		}
	}
	if err := env.state.Verify(); err != nil {
		env.t.Fatal(err)
	}
}

// line runs one script line. The comment on each case gives its syntax.
func (env *scriptEnv) line(f []string) string {
	opt := make(map[string]string)
	for _, field := range f {
		if k, v, ok := strings.Cut(field, "="); ok {
			opt[k] = v
		}
	}
	switch f[0] {
	case "node":
		// node ID cpu=MILLI mem=MIB [disk=MIB] [labels=k:v,…] [start=N] [have=REPO] [images=I,…] [full=1]
		// [executor=docker]: a node connects. start is its incarnation, have lists its mirrors, and full=1 means
		// that its disk is full. planonly=1 sets --plan-only, and reserve=PATTERN sets --reserve-for.
		n := fsm.Node{
			ID: fsm.NodeID(f[1]), Name: f[1], Incarnation: uint64(num(opt, "start", 1)), Executor: opt["executor"],
			Labels: labels(opt["labels"]), Capacity: resources(opt),
			PlanOnly: opt["planonly"] != "", ReservedFor: commaList(opt["reserve"]),
		}
		env.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: n}})
		env.leases.Hello(&link.Hello{
			Node: n, Have: strings.Split(opt["have"], ","), Images: strings.Split(opt["images"], ","),
			DiskFull: opt["full"] != "",
		}, env.now)
	case "token": // token NAME trust=LEVEL,… [repos=R,…] [labels=k:v,…] [allow=C,…] [ephemeral=1] [single=1]
		env.token(f[1], opt)
	case "machines": // machines POOL NAME,… trust=LEVEL: adds a pool, and machines with a token of their name each
		env.machines(f[1], commaList(f[2]), opt)
	case "workers": // workers TOKEN ID,… [cpu=MILLI] [mem=MIB] [executor=process] [allow=C,…]: workers connect
		env.workers(f[1], commaList(f[2]), opt)
	case "revoke": // revoke TOKEN
		env.apply(fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Revoke: workerToken(f[1]).ID()}})
	case "remove": // remove ID: removes a node from the state
		env.apply(fsm.Command{RemoveNode: &fsm.RemoveNode{Node: fsm.NodeID(f[1])}})
	case "beat", "gone": // beat ID [images=I,…] [full=1]: a heartbeat; gone ID: the node's stream ends
		if f[0] == "beat" {
			b := &link.Beat{Load: link.Load{DiskFull: opt["full"] != ""}}
			if opt["images"] != "" {
				b.Images = strings.Split(opt["images"], ",")
			}
			env.leases.Beat(fsm.NodeID(f[1]), b, env.now)
		} else {
			env.leases.Disconnected(fsm.NodeID(f[1]))
		}
	case "refuses", "takes": // refuses ID, takes ID: a probe's connection is refused or accepted
		env.leases.ObserveProbe(fsm.NodeID(f[1]), f[0] == "refuses", env.now)
	case "restart": // restart D: sets the restart grace period
		d, err := time.ParseDuration(f[1])
		env.check(err)
		env.leases.SetRestartGrace(d)
	case "drain": // drain NODE [for=D]: drains a node, with a deadline in D
		env.drain(fsm.NodeID(f[1]), opt["for"])
	case "push": // push REPO [event=E]: adds an unplanned build
		env.push(f[1], fsm.Event(opt["event"]))
	case "jobs":
		// jobs REPO NAME,… [cpu=MILLI] [mem=MIB] [disk=MIB] [labels=k:v] [priority=N] [event=E] [image=I]
		// [services=I,…] [manual=1] [group=NAME/LIMIT[/build]] [timeout=D] [cron=MINUTES] [once=1]: adds a planned
		// build. once=1 sets on_node_loss: fail, docker=1 sets docker: true, auto=1 sets resources: auto, and
		// event=fork makes it a fork's.
		env.jobs(f[1], strings.Split(f[2], ","), opt)
	case "finish", "lose", "start", "fail":
		// finish JOB: the current attempt passes; lose JOB: it is lost; start JOB: it starts; fail JOB: its image
		// pull fails
		env.applyAttemptCommand(f[0], f[1])
	case "pass": // pass D: advances the time
		d, err := time.ParseDuration(f[1])
		env.check(err)
		env.now = env.now.Add(d)
	case "clock": // clock D: steps the leader's wall clock
		d, err := time.ParseDuration(f[1])
		env.check(err)
		env.wallOffset += d
	case "decide": // runs one round of Decide, without lost attempts and departed nodes
		return env.decide()
	case "plan": // runs one round of Plan and applies its placements
		return env.plan()
	case "lost": // prints the attempts whose lease has expired and declares them lost
		var out strings.Builder
		for _, l := range env.leases.Lost(env.state, env.now) {
			fmt.Fprintf(&out, "%s lost: %s\n", l.Ref, l.Message)
			env.apply(fsm.Command{LoseAttempt: &l})
		}
		return out.String()
	case "next": // prints the time until the next lease deadline
		return fmt.Sprintf("next in %s\n", env.leases.Next(env.now).Sub(env.now))
	case "leader": // leader [told=D]: elects a new leader, whose last SilenceReport is D old
		var report SilenceReport
		if opt["told"] != "" {
			ago, err := time.ParseDuration(opt["told"])
			env.check(err)
			report = SilenceReport{At: env.now.Add(-ago), Silent: env.leases.Silent(env.now.Add(-ago))}
		}
		env.leases = NewLeases(env.state, 6*time.Second, 15*time.Second, env.now)
		env.leases.Inherit(report, env.now)
		env.calendar, env.timeouts, env.evictions = NewCalendar(), NewTimeoutTracker(), NewEvictions()
	case "size": // size JOB: prints the job's request
		id, err := fsm.ParseJobID(f[1])
		env.check(err)
		j, _ := env.state.Job(id)
		return fmt.Sprintf("%s requests %s CPU and %s\n", id, formatCPU(j.Request().CPU), display.Bytes(j.Request().Memory))
	case "why": // why JOB: prints the reasons why the job is not starting
		return env.why(f[1])
	default:
		env.t.Fatalf("unknown line %q", f)
	}
	return ""
}

// wall returns the leader's wall-clock time.
func (env *scriptEnv) wall() time.Time { return env.now.Add(env.wallOffset) }

// drain drains a node. duration is empty for a drain without a deadline.
func (env *scriptEnv) drain(id fsm.NodeID, duration string) {
	c := fsm.DrainNode{Node: id, Drain: true, By: "somebody"}
	if duration != "" {
		d, err := time.ParseDuration(duration)
		env.check(err)
		c.Until = env.wall().Add(d)
	}
	env.apply(fsm.Command{DrainNode: &c})
}

func (env *scriptEnv) plan() string {
	var out strings.Builder
	place, due := Plan(env.state, env.leases.Fleet(env.now), env.wall())
	commands := make([]fsm.Command, len(place))
	for i := range place {
		j, _ := env.state.Job(place[i].Job)
		fmt.Fprintf(&out, "%s %s %s on %s\n", place[i].Job, j.Repo, j.Name, place[i].Node)
		commands[i].AssignJob = &place[i]
	}
	env.apply(commands...)
	fmt.Fprintf(&out, "%d queued", env.state.QueuedCount())
	if !due.IsZero() {
		fmt.Fprintf(&out, ", next retry in %s", due.Sub(env.wall()))
	}
	return out.String() + "\n"
}

func (env *scriptEnv) decide() string {
	var out strings.Builder
	overdue, nextTimeout := env.timeouts.Overdue(env.state, env.now)
	move, nextDrain := env.evictions.Due(env.state, env.wall(), env.now)
	commands, due := Decide(env.state, Observations{Fleet: env.leases.Fleet(env.now), Overdue: overdue, Move: move},
		env.calendar, env.wall())
	if !due.IsZero() {
		due = due.Add(-env.wallOffset)
	}
	if len(commands) == 0 {
		due = earliest(due, nextTimeout, nextDrain)
	}
	for _, c := range commands {
		switch {
		case c.AssignJob != nil:
			fmt.Fprintf(&out, "%s on %s\n", c.AssignJob.Job, c.AssignJob.Node)
		case c.MoveAttempt != nil:
			fmt.Fprintf(&out, "%s moves\n", c.MoveAttempt.Ref)
		case c.LoseAttempt != nil:
			fmt.Fprintf(&out, "%s is lost: %s\n", c.LoseAttempt.Ref, c.LoseAttempt.Message)
		case c.ExpireAttempt != nil:
			fmt.Fprintf(&out, "%s: %s\n", c.ExpireAttempt.Ref, c.ExpireAttempt.Message)
		case c.FireSchedule != nil:
			fmt.Fprintf(&out, "%s %s of %s\n", c.FireSchedule.Repo, c.FireSchedule.Spec.Cron, c.FireSchedule.Due.Format(time.DateTime))
		}
	}
	env.apply(commands...)
	if !due.IsZero() {
		fmt.Fprintf(&out, "next in %s\n", due.Sub(env.now))
	}
	return out.String()
}

func (env *scriptEnv) why(job string) string {
	id, err := fsm.ParseJobID(job)
	env.check(err)
	j, ok := env.state.Job(id)
	if !ok {
		env.t.Fatalf("no job %s", job)
	}
	var out strings.Builder
	for _, r := range Why(env.state, env.leases.Fleet(env.now), env.wall(), j)[0] {
		never := ""
		if r.Never {
			never = " (never)"
		}
		name := string(r.Node)
		if r.Node.IsWorker() {
			name = r.Name
		}
		fmt.Fprintf(&out, "%s %s: %s%s\n", name, r.Code, r.Message, never)
	}
	return out.String()
}

func (env *scriptEnv) push(repo string, event fsm.Event) fsm.BuildID {
	if event == "" {
		event = fsm.EventPush
	}
	c := fsm.Commit{Repo: repo, SHA: strconv.FormatUint(env.index, 16), Event: event, Ref: "refs/heads/main"}
	if event == "fork" {
		asFork(&c)
	}
	env.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	b, _ := env.state.BuildByKey(c.Key())
	return b.ID
}

func (env *scriptEnv) jobs(repo string, names []string, opt map[string]string) {
	if _, ok := env.state.Node("planner"); !ok { // never in the fleet, so Plan assigns it no jobs
		env.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "planner", Name: "planner"}}})
	}
	id := fsm.JobID{Build: env.push(repo, fsm.Event(opt["event"]))}
	env.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: "planner"}})
	p := &pipeline.Pipeline{}
	for _, name := range names {
		timeout, _ := time.ParseDuration(opt["timeout"])
		p.Jobs = append(p.Jobs, pipeline.Job{Name: name, Resources: resources(opt), Labels: labels(opt["labels"]),
			Priority: int(num(opt, "priority", 0)),
			Image:    opt["image"], Services: services(opt["services"]), When: pipeline.When{Manual: opt["manual"] != ""},
			Concurrency: concurrency(opt["group"]), Timeout: timeout})
	}
	for i := range p.Jobs {
		j := &p.Jobs[i]
		j.AutoCPU, j.AutoMemory = opt["auto"] != "", opt["auto"] != ""
		if opt["once"] != "" {
			j.OnNodeLoss = pipeline.NodeLossFail
		}
		if opt["docker"] != "" {
			j.Host = &pipeline.HostAccess{Docker: true}
		}
	}
	if opt["cron"] != "" {
		p.Schedules = []pipeline.Schedule{{Cron: opt["cron"] + " * * * *", Timezone: "UTC", Branch: "main"}}
	}
	ref := fsm.AttemptRef{Job: id, N: 1, Token: fsm.Token{Index: env.index}}
	env.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: fsm.Outcome{Status: fsm.Passed, Plan: p}}})
}

func (env *scriptEnv) applyAttemptCommand(verb, job string) {
	id, err := fsm.ParseJobID(job)
	env.check(err)
	j, _ := env.state.Job(id)
	a, _ := j.Current()
	switch verb {
	case "lose":
		env.apply(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: j.Ref(a)}})
		return
	case "start":
		env.apply(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: j.Ref(a)}})
		return
	case "fail":
		o := fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseImagePull}
		env.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(a), Outcome: o}})
		return
	}
	env.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(a), Outcome: fsm.Outcome{Status: fsm.Passed}}})
}

func (env *scriptEnv) check(err error) {
	env.t.Helper()
	if err != nil {
		env.t.Fatal(err)
	}
}

func resources(opt map[string]string) pipeline.Resources {
	return pipeline.Resources{CPU: num(opt, "cpu", 1000), Memory: num(opt, "mem", 1024) << 20, Disk: num(opt, "disk", 0) << 20}
}

func services(images string) (list []pipeline.Service) {
	for i, image := range strings.FieldsFunc(images, func(r rune) bool { return r == ',' }) {
		list = append(list, pipeline.Service{Name: fmt.Sprintf("s%d", i), Image: image})
	}
	return list
}

func concurrency(text string) *pipeline.Concurrency {
	parts := strings.Split(text, "/")
	if len(parts) < 2 {
		return nil
	}
	limit, _ := strconv.Atoi(parts[1])
	return &pipeline.Concurrency{Group: parts[0], Limit: limit, PerBuild: len(parts) > 2}
}

func num(opt map[string]string, key string, fallback int64) int64 {
	n, err := strconv.ParseInt(opt[key], 10, 64)
	if err != nil {
		return fallback
	}
	return n
}

func labels(text string) map[string]string {
	m := make(map[string]string)
	for field := range strings.SplitSeq(text, ",") {
		if k, v, ok := strings.Cut(field, ":"); ok {
			m[k] = v
		}
	}
	return m
}
