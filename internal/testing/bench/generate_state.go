package main

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// generateState returns a state with the given number of passed builds. Each build has one small job, whose log is
// stored on two nodes. It applies the same commands as a real cluster.
func generateState(builds int) (*fsm.State, error) {
	sb, err := newStateBuilder(fsm.NewWithHistory(builds), builds)
	if err != nil {
		return nil, err
	}
	for i := range builds {
		sb.build(i, fsm.Commit{
			Repo:     fmt.Sprintf("acme/service-%d", i%50),
			CloneURL: fmt.Sprintf("file:///nonexistent/acme/service-%d.git", i%50),
			SHA:      digest("sha", i)[:40], Ref: "refs/heads/main", Event: fsm.EventPush,
			Message: fmt.Sprintf("Fix commit %d regression", i), Author: "A. Developer", Forge: "github",
		})
	}
	return sb.finish()
}

// newStateBuilder adds two nodes to an empty state. Its clock leaves time for the given number of builds.
func newStateBuilder(empty *fsm.State, builds int) (*stateBuilder, error) {
	plan, err := planPipeline(smallProject("make test", "")["narwhal.yml"])
	if err != nil {
		return nil, err
	}
	sb := &stateBuilder{state: empty,
		at: time.Now().Add(-time.Duration(builds) * (time.Minute + 2*time.Second)).UTC(), plan: plan}
	sb.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	for i := range 2 {
		sb.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
			ID: nodeID(i), Name: fmt.Sprintf("past%d", i+1),
			Capacity: pipeline.Resources{CPU: 8000, Memory: 16 << 30, Disk: 100 << 30}, Executor: "docker",
		}}})
	}
	return sb, sb.err
}

// finish removes the nodes and returns the state.
func (sb *stateBuilder) finish() (*fsm.State, error) {
	for i := range 2 {
		sb.apply(fsm.Command{RemoveNode: &fsm.RemoveNode{Node: nodeID(i)}})
	}
	return sb.state, sb.err
}

func planPipeline(text string) (pipeline.Pipeline, error) {
	file, err := pipeline.Read("narwhal.yml", []byte(text), pipeline.Options{})
	if err != nil {
		return pipeline.Pipeline{}, err
	}
	return file.Plan(pipeline.Facts{Event: string(fsm.EventPush), Branch: "main", Ref: "refs/heads/main"})
}

func nodeID(i int) fsm.NodeID { return fsm.NodeID(digest("node", i)[:16]) }

func digest(prefix string, n int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", prefix, n))
	return hex.EncodeToString(sum[:])
}

// stateBuilder applies commands to a state. It ignores all commands after the first error.
type stateBuilder struct {
	state *fsm.State
	at    time.Time
	plan  pipeline.Pipeline
	tests *fsm.TestReport // of the next builds; may be nil
	err   error
}

func (sb *stateBuilder) apply(c fsm.Command) {
	if sb.err != nil {
		return
	}
	sb.at = sb.at.Add(5 * time.Millisecond)
	c.At = sb.at
	var results []fsm.Result
	sb.state, results = fsm.Apply(sb.state, sb.state.Index()+1, 1, []fsm.Command{c})
	sb.err = results[0].Err
}

func (sb *stateBuilder) build(i int, commit fsm.Commit) {
	sb.at = sb.at.Add(time.Minute)
	sb.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: digest("key", i)[:32], Commit: commit}})
	for seq := range uint32(2) {
		sb.job(fsm.JobID{Build: fsm.BuildID(i + 1), Seq: seq}, nodeID(i%2), nodeID(1-i%2))
	}
}

func (sb *stateBuilder) job(id fsm.JobID, node, replica fsm.NodeID) {
	sb.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: node}})
	ref := fsm.AttemptRef{Job: id, N: 1, Token: fsm.Token{Index: sb.state.Index()}}
	sb.apply(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: ref}})
	o := fsm.Outcome{Status: fsm.Passed}
	if id.Seq == 0 {
		plan := sb.plan
		o.Plan = &plan
	} else {
		start := sb.at
		sb.at = sb.at.Add(time.Second)
		o.PeakMemory, o.CPUTime, o.Tests = 100<<20, time.Second, sb.tests
		o.Steps = []fsm.StepResult{{Name: "step", Status: fsm.Passed, StartedAt: start, EndedAt: sb.at,
			PeakMemory: 90 << 20, CPUTime: time.Second}}
	}
	sb.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: o}})
	sb.apply(fsm.Command{SealLog: &fsm.SealLog{Ref: ref, Bytes: 4000, Log: fsm.Blob{
		Digest: digest(id.String(), 1), Size: 700, Holders: []fsm.NodeID{node, replica},
	}}})
}
