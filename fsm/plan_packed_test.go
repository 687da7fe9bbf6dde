package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"unsafe"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/pipeline"
)

// matrixPlan returns a plan of 256 jobs, which fits in a Raft log entry only if it is packed.
func matrixPlan() *pipeline.Pipeline {
	p := &pipeline.Pipeline{}
	for i := range 256 {
		p.Jobs = append(p.Jobs, pipeline.Job{
			Name: fmt.Sprintf("all (%d)", i), Of: "all", Matrix: map[string]string{"n": fmt.Sprint(i)}, Image: "alpine",
			Env: map[string]string{"MATRIX_N": fmt.Sprint(i), "LONG": strings.Repeat("long ", 100)},
			Steps: []pipeline.Step{
				{Name: "test", Command: []string{strings.Repeat("make test\n", 100)}},
				{Name: fmt.Sprint(i), Command: []string{"true"}},
			},
		})
	}
	return p
}

func roundTrip(t *testing.T, o Outcome) (Outcome, error) {
	t.Helper()
	data, err := EncodeCommand(Command{FinishAttempt: &FinishAttempt{Outcome: o}})
	if err != nil {
		t.Fatal(err)
	}
	if o.Packed != nil && len(data) > 64<<10 {
		t.Errorf("a packed plan takes %d bytes, want at most 64 KiB", len(data))
	}
	entry, err := JoinEntry([][]byte{data})
	if err != nil {
		t.Fatal(err)
	}
	commands, err := DecodeEntry(entry)
	if err != nil {
		return Outcome{}, err
	}
	return commands[0].FinishAttempt.Outcome, nil
}

// A plan decodes to the same value whether or not it was packed.
func TestPackedPlan(t *testing.T) {
	p := matrixPlan()
	packed, err := p.Pack()
	if err != nil {
		t.Fatal(err)
	}
	for name, o := range map[string]Outcome{"plain": {Status: Passed, Plan: p}, "packed": {Status: Passed, Packed: packed}} {
		got, err := roundTrip(t, o)
		if err != nil || got.Packed != nil || got.Plan == nil || got.Plan.String() != matrixPlan().String() {
			t.Fatalf("%s: the decoded plan is missing or differs: %v", name, err)
		}
		checkInterned(t, name, &got.Plan.Jobs[0], &got.Plan.Jobs[255])
	}
}

// checkInterned checks that two jobs of a matrix share the memory of equal values.
func checkInterned(t *testing.T, name string, a, b *pipeline.Job) {
	t.Helper()
	if unsafe.StringData(a.Steps[0].Command[0]) != unsafe.StringData(b.Steps[0].Command[0]) {
		t.Errorf("%s: each job has its own copy of a script", name)
	}
	if unsafe.StringData(a.Env["LONG"]) != unsafe.StringData(b.Env["LONG"]) {
		t.Errorf("%s: each job has its own copy of a variable's value", name)
	}
	if a.Env["MATRIX_N"] == b.Env["MATRIX_N"] || a.Steps[1].Name == b.Steps[1].Name {
		t.Errorf("%s: distinct values were merged: %+v and %+v", name, a, b)
	}
}

// The jobs of a restored state also share memory.
func TestRestoredPlanIsInterned(t *testing.T) {
	s, _ := Apply(New(), 1, 1, []Command{
		{UpsertNode: &UpsertNode{Node: Node{ID: "n1"}}},
		{AddBuild: &AddBuild{Key: "k", Commit: Commit{Repo: "acme/api", SHA: "a"}}},
		{AssignJob: &AssignJob{Job: JobID{Build: 1}, N: 1, Node: "n1"}},
	})
	ref := AttemptRef{Job: JobID{Build: 1}, N: 1, Token: Token{Index: 1}}
	s, results := Apply(s, 2, 1, []Command{{FinishAttempt: &FinishAttempt{Ref: ref, Outcome: Outcome{Status: Passed, Plan: matrixPlan()}}}})
	if results[0].Err != nil {
		t.Fatal(results[0].Err)
	}
	var buf bytes.Buffer
	if _, err := s.WriteTo(&buf); err != nil {
		t.Fatal(err)
	}
	restoredState, err := Restore(&buf)
	if err != nil {
		t.Fatal(err)
	}
	one, _ := restoredState.Job(JobID{Build: 1, Seq: 1})
	two, _ := restoredState.Job(JobID{Build: 1, Seq: 256})
	checkInterned(t, "restored", one.Spec, two.Spec)
	a, err := s.Hash()
	b, err2 := restoredState.Hash()
	if err != nil || err2 != nil || a != b {
		t.Errorf("the restored state has a different hash: %s %v, %s %v", a, err, b, err2)
	}
}

// A malformed packed plan is rejected by Apply and does not stop the node. A plan packed by a newer version does
// stop it.
func TestMalformedPackedPlan(t *testing.T) {
	enc, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	newer, err := cbor.Marshal(map[string]any{"jobs": []any{map[string]any{"shape": "round"}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := roundTrip(t, Outcome{Status: Passed, Packed: enc.EncodeAll(newer, nil)}); !errors.Is(err, ErrUpgrade) {
		t.Errorf("plan from a newer version: got %v, want ErrUpgrade", err)
	}
	for name, packed := range map[string][]byte{"garbage": []byte("garbage"), "bomb": enc.EncodeAll(make([]byte, 64<<20), nil)} {
		o, err := roundTrip(t, Outcome{Status: Passed, Packed: packed})
		if err != nil || o.Plan != nil {
			t.Errorf("%s: %+v, %v", name, o.Plan, err)
		}
		if err := checkOutcome(&FinishAttempt{Outcome: o}, false); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: got %v, want ErrInvalid", name, err)
		}
	}
}
