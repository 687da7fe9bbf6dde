package fsm

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

var rewrite = flag.Bool("rewrite", false, "update the expected output in testdata")

// TestScripts runs the scripts in testdata/*.txt. A script consists of blocks: commands, "----", and the expected
// output. Each command is its own Raft log entry, unless it starts with "+", which adds it to the previous entry.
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
			got := runScript(t, string(data))
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			if got != string(data) {
				t.Errorf("%s differs (-rewrite accepts it):\n%s", file, got)
			}
		})
	}
}

func runScript(t *testing.T, script string) string {
	env := &scriptEnv{t: t, state: newCurrentState(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)}
	var out strings.Builder
	for i, block := range strings.Split(strings.TrimSpace(script), "\n\n") {
		input, _, _ := strings.Cut(block, "\n----")
		if i > 0 {
			out.WriteString("\n")
		}
		out.WriteString(input + "\n----\n")
		out.WriteString(env.block(input))
	}
	return out.String()
}

// scriptEnv holds the state under test and the clock, index and term for the next entry.
type scriptEnv struct {
	t     *testing.T
	state *State
	at    time.Time
	index uint64
	term  uint64
	last  []Command
}

func (env *scriptEnv) block(input string) string {
	var out strings.Builder
	var entry []Command
	flush := func() {
		if len(entry) > 0 {
			out.WriteString(env.apply(entry))
			entry = nil
		}
	}
	for line := range strings.SplitSeq(input, "\n") {
		if strings.HasPrefix(line, "#") || strings.TrimSpace(line) == "" {
			continue
		}
		joined := strings.HasPrefix(line, "+")
		f := strings.Fields(strings.TrimPrefix(line, "+"))
		if text, ok := env.directive(f); ok {
			flush()
			out.WriteString(text())
			continue
		}
		if !joined {
			flush()
		}
		c := env.command(f)
		c.At = env.at
		entry = append(entry, c)
	}
	flush()
	return out.String()
}

// directive parses the script lines that are not commands.
func (env *scriptEnv) directive(f []string) (func() string, bool) {
	switch f[0] {
	case "pass": // pass DURATION: advances the clock
		d, err := time.ParseDuration(f[1])
		env.check(err)
		return func() string { env.at = env.at.Add(d); return "" }, true
	case "show": // prints all builds, jobs and nodes
		return func() string { return env.show() }, true
	case "outbox": // prints the pending transitions
		return func() string {
			var b strings.Builder
			for e := range env.state.Outbox(0) {
				fmt.Fprintf(&b, "%d %s build %d %s %s", e.Seq, e.Kind, e.Build, e.Name, e.Status)
				if e.Tests != nil {
					fmt.Fprintf(&b, " tests %+v", *e.Tests)
				}
				b.WriteString("\n")
			}
			return b.String()
		}, true
	case "deployments": // deployments REPO ENVIRONMENT: prints them, newest first
		return func() (text string) {
			e, _ := env.state.Environment(f[1], f[2])
			for _, d := range e.Deployments {
				text += fmt.Sprintf("deployment of %s by job %s: %s\n", d.SHA, d.Job, d.Status)
			}
			return text
		}, true
	case "again": // applies the last entry again, which must change nothing
		return func() string { return env.apply(env.last) }, true
	case "snapshot": // writes a snapshot and continues with the restored state
		return env.snapshot, true
	}
	if text, ok := env.resultDirective(f); ok {
		return text, true
	}
	return env.storeDirective(f)
}

func (env *scriptEnv) apply(entry []Command) string {
	env.last = entry
	raw := make([][]byte, len(entry))
	for i, c := range entry {
		data, err := EncodeCommand(c)
		env.check(err)
		raw[i] = data
	}
	data, err := JoinEntry(raw)
	env.check(err)
	commands, err := DecodeEntry(data)
	env.check(err)
	env.index++
	before := env.state
	next, results := Apply(before, env.index, env.term, commands)
	env.state = next
	env.check(next.Verify())
	var out strings.Builder
	for _, r := range results {
		switch {
		case r.Err != nil:
			fmt.Fprintf(&out, "rejected: %v\n", r.Err)
		case r.Known:
			fmt.Fprintf(&out, "known: build %d\n", r.Build)
		}
	}
	out.WriteString(diff(before, next))
	return out.String()
}

// diff prints the builds, jobs and nodes that differ between two states.
func diff(a, b *State) string {
	var out strings.Builder
	for id := BuildID(1); id < b.nextBuild; id++ {
		nb, ok := b.Build(id)
		if !ok {
			if _, had := a.Build(id); had {
				fmt.Fprintf(&out, "build %d: pruned\n", id)
			}
			continue
		}
		if ob, had := a.Build(id); !had || buildLine(ob) != buildLine(nb) {
			fmt.Fprintln(&out, buildLine(nb))
		}
		for j := range b.Jobs(id) {
			if oj, had := a.Job(j.ID); !had || jobLine(oj) != jobLine(j) {
				fmt.Fprintln(&out, "  "+jobLine(j))
			}
		}
	}
	for n := range b.Nodes() {
		if on, had := a.Node(n.ID); !had || nodeLine(on) != nodeLine(n) {
			fmt.Fprintln(&out, nodeLine(n))
		}
	}
	for n := range a.Nodes() {
		if _, has := b.Node(n.ID); !has {
			fmt.Fprintf(&out, "node %s: removed\n", n.ID)
		}
	}
	return out.String()
}

func buildLine(b *Build) string {
	return strings.TrimSpace(fmt.Sprintf("build %d: %s %s %s", b.ID, b.Status, b.Cause, quoted(b.Message))) + verdict(b) + refState(b)
}

func jobLine(j *Job) string {
	line := fmt.Sprintf("job %s %s: %s %s %s", j.ID, j.Name, j.Status, j.Cause, quoted(j.Message))
	if a, ok := j.Current(); ok {
		line += fmt.Sprintf(" attempt %d on %s %s %s token %d/%d", a.N, a.Node, a.Status, a.Cause, a.Token.Epoch, a.Token.Index)
	}
	if a, ok := j.Current(); ok {
		if len(a.Waiting) > 0 {
			line += " waiting for " + strings.Join(a.Waiting, ", ")
		}
		for _, d := range a.Decisions {
			line += fmt.Sprintf(" %s approved: %v", d.Step, d.Approve)
		}
	}
	line += checkpointsOf(j)
	if j.CanceledBy != "" {
		line += " stop"
	}
	if !j.NotBefore.IsZero() {
		line += " not before " + j.NotBefore.Format("15:04:05")
	}
	return strings.Join(strings.Fields(line), " ")
}

func nodeLine(n *Node) string {
	line := fmt.Sprintf("node %s: start %d, reserved %dm of %dm, placed %d", n.ID, n.Incarnation, n.Reserved.CPU, n.Capacity.CPU, n.Placed)
	if n.Drained {
		line += ", drained by " + n.DrainedBy
		if !n.DrainUntil.IsZero() {
			line += " until " + n.DrainUntil.Format("15:04:05")
		}
	}
	return line
}

func quoted(s string) string {
	if s == "" {
		return ""
	}
	return strconv.Quote(s)
}

func (env *scriptEnv) show() string {
	return diff(newCurrentState(), env.state) + fmt.Sprintf("index %d, %d queued, %d placed, %d live\n",
		env.state.Index(), env.state.QueuedCount(), env.state.PlacedCount(), env.state.LiveBuilds())
}

// snapshot writes a snapshot and replaces the state with the restored copy.
func (env *scriptEnv) snapshot() string {
	var buf bytes.Buffer
	_, err := env.state.WriteTo(&buf)
	env.check(err)
	restored, err := Restore(bytes.NewReader(buf.Bytes()))
	env.check(err)
	a, err := env.state.Hash()
	env.check(err)
	b, err := restored.Hash()
	env.check(err)
	if a != b {
		return "restored to a different hash\n"
	}
	env.state = restored
	return "restored to the same hash\n"
}

func (env *scriptEnv) check(err error) {
	env.t.Helper()
	if err != nil {
		env.t.Fatal(err)
	}
}

// command parses a script line. The comment on each case gives its syntax.
func (env *scriptEnv) command(f []string) Command {
	arg := func(i int) string {
		if i >= len(f) {
			env.t.Fatalf("%q: an argument is missing", strings.Join(f, " "))
		}
		return f[i]
	}
	opt := options(f)
	switch f[0] {
	case "push":
		// push REPO SHA [branch=B] [tag=T] [event=E] [url=U] [fork=1] [by=AUTHOR] [missed=1] [bundle=DIGEST]
		// [input=K:V] [retry=BUILD] [failed=BUILD] [hand=USER] [key=SUFFIX]: adds a build. failed re-runs only the
		// failed jobs of a build, and hand names the user who started it. With retry, job=SEQ re-runs only that job.
		// step=INDEX starts that job at the step with this index.
		// acked=1 marks an acknowledged webhook. See also parsePushOptions.
		c := Commit{
			Repo: arg(1), Author: opt["by"], CloneURL: opt.get("url", "git://"+arg(1)), SHA: arg(2),
			Ref: "refs/heads/" + opt.get("branch", "main"), Event: Event(opt.get("event", "push")),
			Fork: opt["fork"] != "",
		}
		if digest, ok := opt["bundle"]; ok {
			c.Bundle, c.Holders, c.CloneURL = digest, []NodeID{"n1", "n2"}, ""
		}
		if tag, ok := opt["tag"]; ok {
			c.Ref, c.Event = "refs/tags/"+tag, EventTag
		}
		parsePushOptions(&c, opt)
		return Command{AddBuild: &AddBuild{
			RetryJob: uint32(opt.num(env, "job", 0)), Acknowledged: opt["acked"] != "",
			Key: c.Key() + opt["retry"] + opt["failed"] + opt["job"] + opt["key"], Commit: c, Inputs: inputs(opt["input"]),
			RetryOf: BuildID(opt.num(env, "retry", opt.num(env, "failed", 0))), Failed: opt["failed"] != "",
			Missed: opt["missed"] != "", By: opt["hand"], FromStep: int(opt.num(env, "step", 0)),
		}}
	case "node": // node ID [cpu=MILLI] [start=INCARNATION]: registers a node
		return Command{UpsertNode: &UpsertNode{Node: Node{ID: NodeID(arg(1)), Incarnation: opt.num(env, "start", 1),
			Capacity: pipeline.Resources{CPU: int64(opt.num(env, "cpu", 4000)), Memory: 8 << 30}}}}
	case "assign": // assign JOB NODE [start=INCARNATION] [n=ATTEMPT]: places a job
		id := env.job(arg(1))
		n := 1
		if j, ok := env.state.Job(id); ok {
			n = len(j.Attempts) + 1
		}
		return Command{AssignJob: &AssignJob{
			Job: id, Node: NodeID(arg(2)), Incarnation: opt.num(env, "start", 1), N: int(opt.num(env, "n", uint64(n))),
		}}
	case "start": // start JOB [waiting=STEP/…] [n=N] [token=I]: the node reports that the attempt runs
		start := &StartAttempt{Ref: env.ref(arg(1), opt)}
		if steps, ok := opt["waiting"]; ok {
			start.Waiting = strings.Split(steps, "/")
		}
		return Command{StartAttempt: start}
	case "finish":
		// finish JOB STATUS [cause=C] [msg=TEXT] [exit=N] [tests=P/F/S] [jobs=a,b:a] [cpu=MILLI] [loss=fail]
		// [cron=EXPR[@BRANCH],…] [text=MESSAGE/AUTHOR] [left=DIGEST[/RETENTION]] [n=N] [token=I]: the node reports
		// the attempt's outcome. jobs is the result of a plan job, and left describes the artifacts. See also
		// parsePlanOptions. log=BYTES is the length of the log, and copies=1 says that it has one copy.
		o := Outcome{
			LogBytes: int64(opt.num(env, "log", 0)), LogOneCopy: opt["copies"] == "1",
			Status: Status(arg(2)), Cause: Cause(opt["cause"]), Message: opt["msg"],
			ExitCode: int(opt.num(env, "exit", 0)), Tests: tests(env, opt["tests"]),
			Artifacts: env.parseArtifacts(opt["left"]), Checkpoints: env.checkpoints(env.ref(arg(1), opt), opt),
		}
		if jobs, ok := opt["jobs"]; ok {
			o.Plan = plan(jobs, int64(opt.num(env, "cpu", 1000)), pipeline.NodeLoss(opt["loss"]))
			o.Plan.Schedules = crons(opt["cron"])
			if message, author, ok := strings.Cut(opt["text"], "/"); ok {
				o.Text = &CommitText{Message: message, Author: author}
			}
		}
		parsePlanOptions(&o, opt)
		return Command{FinishAttempt: &FinishAttempt{Ref: env.ref(arg(1), opt), Outcome: o}}
	case "checkpoint": // checkpoint JOB STEP [n=N] [token=I]: the node reports a checkpoint after the step with this index
		return Command{SaveCheckpoint: &SaveCheckpoint{Checkpoint: env.checkpoint(env.ref(arg(1), opt), arg(2))}}
	case "lose": // lose JOB [never=1] [n=N] [token=I]: declares an attempt lost or never started
		return Command{LoseAttempt: &LoseAttempt{Ref: env.ref(arg(1), opt), Message: "silent", NeverStarted: opt["never"] != ""}}
	case "limit": // limit REPO N: sets the queue limit
		return Command{ChangeSettings: &ChangeSettings{Repo: arg(1), Set: []SettingValue{{Name: QueueLimitSetting, Value: arg(2)}}}}
	case "forks": // forks REPO VALUE: sets build-forks
		return Command{ChangeSettings: &ChangeSettings{Repo: arg(1), Set: []SettingValue{{Name: BuildForksSetting, Value: arg(2)}}}}
	case "cancel": // cancel BUILD|JOB: cancels a build or one job
		if strings.Contains(arg(1), ".") {
			return Command{CancelJob: &CancelJob{Job: env.job(arg(1)), By: "somebody"}}
		}
		id, err := strconv.ParseUint(arg(1), 10, 64)
		env.check(err)
		return Command{CancelBuild: &CancelBuild{Build: BuildID(id), By: "somebody"}}
	case "drain", "resume": // drain NODE [for=D]: drains a node, with a deadline in D; resume NODE: ends the drain
		return env.drain(NodeID(arg(1)), f[0] == "drain", opt["for"])
	case "remove": // remove NODE: deletes a node
		return Command{RemoveNode: &RemoveNode{Node: NodeID(arg(1))}}
	case "sinks": // sinks on|off: enables or disables the outbox
		return Command{SetSinks: &SetSinks{Events: arg(1) == "on"}}
	case "ack": // ack seq=N: acknowledges the transitions up to N
		return Command{AckEvents: &AckEvents{Seq: opt.num(env, "seq", 0)}}
	case "epoch": // epoch to=N: raises the epoch
		return Command{RaiseEpoch: &RaiseEpoch{Epoch: opt.num(env, "to", 0)}}
	case "confirm": // confirm: confirms a restore
		return Command{ConfirmRestore: &ConfirmRestore{By: "admin"}}
	case "raise": // raise [to=VERSION]: raises the state version, by default to the current one
		return Command{RaiseVersion: &RaiseVersion{Version: uint(opt.num(env, "to", StateVersion))}}
	case "empty": // a command with no operation set
		return Command{}
	}
	return env.extendedCommand(f, arg, opt)
}

type lineOptions map[string]string

func options(f []string) lineOptions {
	o := make(lineOptions)
	for _, field := range f {
		if k, v, ok := strings.Cut(field, "="); ok {
			o[k] = v
		}
	}
	return o
}

func (o lineOptions) get(key, fallback string) string {
	if v, ok := o[key]; ok {
		return v
	}
	return fallback
}

func (o lineOptions) num(env *scriptEnv, key string, fallback uint64) uint64 {
	v, ok := o[key]
	if !ok {
		return fallback
	}
	n, err := strconv.ParseUint(v, 10, 64)
	env.check(err)
	return n
}

func (env *scriptEnv) job(text string) JobID {
	id, err := ParseJobID(text)
	env.check(err)
	return id
}

// ref returns a reference to the job's current attempt. The options n and token override its fields.
func (env *scriptEnv) ref(job string, opt lineOptions) AttemptRef {
	id := env.job(job)
	ref := AttemptRef{Job: id, N: 1}
	if j, ok := env.state.Job(id); ok {
		if a, ok := j.Current(); ok {
			ref = j.Ref(a)
		}
	}
	ref.N = int(opt.num(env, "n", uint64(ref.N)))
	ref.Token.Index = opt.num(env, "token", ref.Token.Index)
	return ref
}

// plan parses a job list. "a,b:a;manual" is two jobs, where b needs a. The options after a semicolon are parsed by
// applyJobOption.
func plan(text string, cpu int64, loss pipeline.NodeLoss) *pipeline.Pipeline {
	p := &pipeline.Pipeline{Name: "p"}
	for field := range strings.SplitSeq(text, ",") {
		field, opts, _ := strings.Cut(field, ";")
		name, needs, _ := strings.Cut(field, ":")
		j := pipeline.Job{Name: name, Resources: pipeline.Resources{CPU: cpu, Memory: 1 << 30}, OnNodeLoss: loss}
		if needs != "" {
			j.Needs = strings.Split(needs, "+")
		}
		for t := range strings.SplitSeq(opts, ";") {
			applyJobOption(&j, t)
		}
		p.Jobs = append(p.Jobs, j)
	}
	return p
}
