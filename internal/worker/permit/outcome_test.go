package permit

import (
	"bytes"
	"encoding/json"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/sched"
)

// runningJob is a state in which a worker runs job 1.1, which job 1.2 needs.
type runningJob struct {
	t     *testing.T
	state *fsm.State
	token fsm.WorkerToken
	ref   fsm.AttemptRef
}

const workerID = "worker_1"

func newRunningJob(t *testing.T) runningJob {
	r := runningJob{t: t, state: fsm.New()}
	r.token = fsm.WorkerToken{Digest: make([]byte, 32), Name: "office", Trust: []fsm.TrustLevel{fsm.TrustRepository}}
	steps := []pipeline.Step{{Name: "make", Checkpoint: true}, {Name: "test"}}
	plan := &pipeline.Pipeline{Jobs: []pipeline.Job{
		{Name: "a", Steps: steps, AutoCPU: true, AutoMemory: true, Reuse: &pipeline.Reuse{}},
		{Name: "b", Steps: steps, Needs: []string{"a"}},
	}}
	plan.Jobs[0].Shard.Total = 2
	capacity := pipeline.Resources{CPU: 4000, Memory: 8 << 30}
	commit := fsm.Commit{Repo: "acme/api", CloneURL: "https://git.example/acme/api", SHA: "a", Ref: "refs/heads/topic", Event: fsm.EventPush}
	r.must(
		fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
		fsm.Command{SetSinks: &fsm.SetSinks{Events: true}},
		fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Add: &r.token}},
		fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1"}}},
		fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: workerID, Capacity: capacity, Worker: &fsm.Worker{Token: r.token.ID()}}}},
		fsm.Command{AddBuild: &fsm.AddBuild{Key: "k", Commit: commit}},
	)
	r.assign(0, "n1")
	r.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: r.ref, Outcome: fsm.Outcome{Status: fsm.Passed, Plan: plan}}})
	r.assign(1, workerID)
	return r
}

// apply passes a command through the encoding of the Raft log. Every node stops at an entry that it cannot decode.
func (r *runningJob) apply(c fsm.Command) error {
	r.t.Helper()
	c.At = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	data, err := fsm.EncodeCommand(c)
	if err == nil {
		data, err = fsm.JoinEntry([][]byte{data})
	}
	if err != nil {
		r.t.Fatal(err)
	}
	commands, err := fsm.DecodeEntry(data)
	if err != nil {
		r.t.Fatal(err)
	}
	next, results := fsm.Apply(r.state, r.state.Index()+1, 1, commands)
	r.state = next
	return results[0].Err
}

func (r *runningJob) must(commands ...fsm.Command) {
	r.t.Helper()
	for _, c := range commands {
		if err := r.apply(c); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *runningJob) assign(seq uint32, to fsm.NodeID) {
	id := fsm.JobID{Build: 1, Seq: seq}
	r.must(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: to}})
	j, _ := r.state.Job(id)
	r.ref = j.Ref(j.Attempts[0])
}

func (r *runningJob) worker() Worker {
	w, err := Check(r.state, workerID, r.token.ID())
	if err != nil {
		r.t.Fatal(err)
	}
	return w
}

// report returns the outcome that the scheduler gets from a worker that has uploaded every file.
func (r *runningJob) report(claimed fsm.Outcome) fsm.Outcome {
	uploaded := func(fsm.Blob) (fsm.Blob, bool) {
		return fsm.Blob{Digest: "d", Size: 1, Holders: []fsm.NodeID{"n1"}}, true
	}
	report, ok := r.worker().Report(link.Report{Ref: r.ref, Outcome: &claimed}, uploaded)
	if !ok {
		r.t.Fatal("the worker may not report its own attempt")
	}
	return *report.Outcome
}

func oneOf[T any](random *rand.Rand, all ...T) T { return all[random.IntN(len(all))] }

// fill sets v to extreme values that a message can have. No field is zero at the top level.
func fill(random *rand.Rand, v reflect.Value, depth int) {
	if v.Type() == reflect.TypeFor[time.Time]() {
		year := oneOf(random, 0, 2026, 9999) // the proposer rejects a command with any year outside this range
		v.Set(reflect.ValueOf(time.Date(year, 12, 31, 23, 0, 0, 0, time.FixedZone("", -23*3600))))
		return
	}
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				fill(random, value, depth+1)
			}
		}
	case kind == reflect.Bool:
		v.SetBool(depth == 1 || random.IntN(2) == 0)
	case kind == reflect.String:
		v.SetString(oneOf(random, "make", "a\x00b", "\x1b[2J", "../..", "oom", "failed"))
	case v.CanInt():
		v.SetInt(oneOf[int64](random, 1, 2, -1, math.MaxInt64, math.MinInt64+1, 1<<40+1))
	case v.CanUint():
		v.SetUint(oneOf[uint64](random, 1, math.MaxUint64))
	case depth > 3:
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(random, v.Elem(), depth)
	case kind == reflect.Slice:
		n := oneOf(random, 1, 3, 9)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			fill(random, v.Index(i), depth+1)
		}
	case v.Type() == reflect.TypeFor[map[string]string]():
		v.Set(reflect.ValueOf(map[string]string{"": "", "a\x00b": "\n"}))
	}
}

func extremeOutcome(seed uint64, r *runningJob) (o fsm.Outcome) {
	random := rand.New(rand.NewPCG(seed, 0))
	fill(random, reflect.ValueOf(&o).Elem(), 0)
	o.Status = oneOf(random, fsm.Passed, fsm.Passed, fsm.Failed, fsm.Errored, fsm.Canceled, fsm.Skipped)
	o.Cause = oneOf(random, o.Cause, fsm.CauseOOM, fsm.CauseEngine, fsm.CauseReplaced, fsm.CauseSkipped, fsm.CauseRejected)
	o.Checkpoints[0].Attempt, o.Checkpoints[0].Step = r.ref, 0
	o.Reuse.Scope, o.Reuse.From = sched.Work(r.state, r.ref).ResultScopes[0], nil
	return o
}

// No outcome may stop the nodes, or keep the API and the events from encoding the job.
func TestExtremeOutcomes(t *testing.T) {
	start := newRunningJob(t)
	for seed := range uint64(200) {
		r := start
		r.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: r.ref, Outcome: r.report(extremeOutcome(seed, &r))}})
		var snapshot bytes.Buffer
		_, err := r.state.WriteTo(&snapshot)
		if err == nil {
			r.state, err = fsm.Restore(&snapshot)
		}
		if err == nil {
			err = r.state.Verify()
		}
		for j := range r.state.Jobs(1) {
			if err == nil {
				_, err = json.Marshal([]any{j.Attempts, sched.Work(r.state, fsm.AttemptRef{Job: j.ID})})
			}
		}
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// A cause is a label of metrics, so a worker must not be able to add new ones.
func TestUnknownCause(t *testing.T) {
	r := newRunningJob(t)
	for claimed, want := range map[fsm.Cause]fsm.Cause{"other": "", fsm.CauseOOM: fsm.CauseOOM} {
		if got := r.report(fsm.Outcome{Status: fsm.Failed, Cause: claimed}).Cause; got != want {
			t.Errorf("cause %q became %q, want %q", claimed, got, want)
		}
	}
}

// A new field of fsm.Outcome must be added to Worker.outcome, or to the list in this test.
func TestEveryOutcomeFieldIsClassified(t *testing.T) {
	ofPlanJobs := []string{
		"Plan", "Packed", "Text", "Ref", "Verification", "History", "Merge", "SkipMarker", "NoPipeline", "Schedules",
		"Payload", "SentByJob",
	}
	r := newRunningJob(t)
	claimed := extremeOutcome(1, &r)
	claimed.Status, claimed.Cause = fsm.Failed, fsm.CauseOOM
	for field, value := range reflect.ValueOf(r.report(claimed)).Fields() {
		if want := slices.Contains(ofPlanJobs, field.Name); value.IsZero() != want {
			t.Errorf("field %s: dropped is %t, want %t", field.Name, value.IsZero(), want)
		}
	}
}
