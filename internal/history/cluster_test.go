package history

import (
	"bytes"
	"context"
	"crypto/sha1"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// testCluster is a leader and a follower that share one state. It applies commands directly.
type testCluster struct {
	t                *testing.T
	state            *fsm.State
	now              time.Time
	leader, follower *Store
	archiver         *Archiver
	onReplicate      func() error // runs between writing a segment and proposing it
}

// peerStore returns the Peers of a store with one other node.
func peerStore(other **Store) *Peers {
	return &Peers{
		Available: func() []fsm.NodeID { return []fsm.NodeID{"peer"} },
		Fetch: func(_ context.Context, _ fsm.NodeID, digest string) (io.ReadCloser, error) {
			f, _, err := (*other).files.Open(digest)
			if err != nil {
				return nil, blob.ErrNotFound
			}
			return f, nil
		},
	}
}

func openStore(t *testing.T, peers *Peers) *Store {
	t.Helper()
	s, err := Open(t.TempDir(), peers, slog.New(slog.DiscardHandler))
	check(t, err)
	return s
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newTestCluster(t *testing.T, window int) *testCluster {
	c := &testCluster{t: t, state: fsm.New(), now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	c.leader, c.follower = openStore(t, peerStore(&c.follower)), openStore(t, peerStore(&c.leader))
	c.archiver = NewArchiver(ArchiverConfig{
		Store: c.leader, Window: window, Log: slog.New(slog.DiscardHandler),
		State: func() *fsm.State { return c.state }, Now: func() time.Time { return c.now },
		Propose: func(_ context.Context, command fsm.Command) error { return c.apply(command).Err },
		Replicate: func(ctx context.Context, s *fsm.Segment) error {
			if c.onReplicate != nil {
				if err := c.onReplicate(); err != nil {
					return err
				}
			}
			return c.follower.fetch(ctx, s.Digest)
		},
	})
	c.must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	for _, id := range []fsm.NodeID{"n1", "n2"} {
		c.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
			ID: id, Name: string(id), Capacity: pipeline.Resources{CPU: 8000, Memory: 16 << 30, Disk: 100 << 30},
		}}})
	}
	return c
}

// apply passes a command through the encoding of the Raft log, and applies it.
func (c *testCluster) apply(command fsm.Command) fsm.Result {
	c.t.Helper()
	c.now = c.now.Add(time.Second)
	command.At = c.now
	encoded, err := fsm.EncodeCommand(command)
	check(c.t, err)
	entry, err := fsm.JoinEntry([][]byte{encoded})
	check(c.t, err)
	commands, err := fsm.DecodeEntry(entry)
	check(c.t, err)
	var results []fsm.Result
	c.state, results = fsm.Apply(c.state, c.state.Index()+1, 1, commands)
	if command.ChangeHistory != nil {
		check(c.t, c.state.Verify())
	}
	return results[0]
}

// must proposes a command as the leader does, and fails the test if it is rejected.
func (c *testCluster) must(command fsm.Command) fsm.Result {
	c.t.Helper()
	recalls, done := c.archiver.Recall(c.t.Context(), []fsm.Command{command})
	defer done()
	for _, recall := range recalls {
		check(c.t, c.apply(recall).Err)
	}
	result := c.apply(command)
	check(c.t, result.Err)
	return result
}

func sha(n int) string { return fmt.Sprintf("%x", sha1.Sum(fmt.Append(nil, n))) }

// push returns the command for a push of commit n.
func push(repo, branch string, n int) *fsm.AddBuild {
	commit := fsm.Commit{
		Repo: repo, CloneURL: "https://git.example.com/" + repo + ".git", SHA: sha(n), Ref: "refs/heads/" + branch,
		Event: fsm.EventPush, Message: fmt.Sprintf("Fix Bug %d", n), Author: fmt.Sprintf("Author %d", n%3),
	}
	return &fsm.AddBuild{Key: commit.Key(), Commit: commit}
}

// run adds a build with one job, and ends the job with the given outcome.
func (c *testCluster) run(add *fsm.AddBuild, outcome fsm.Outcome) fsm.BuildID {
	c.t.Helper()
	return c.runPlan(add, []pipeline.Job{testJob}, outcome)
}

// runPlan adds a build with the given jobs, and ends the first ones with the given outcomes.
func (c *testCluster) runPlan(add *fsm.AddBuild, jobs []pipeline.Job, outcomes ...fsm.Outcome) fsm.BuildID {
	c.t.Helper()
	return c.runPipeline(add, &pipeline.Pipeline{Jobs: jobs}, outcomes...)
}

// runPipeline is runPlan for a whole plan.
func (c *testCluster) runPipeline(add *fsm.AddBuild, plan *pipeline.Pipeline, outcomes ...fsm.Outcome) fsm.BuildID {
	c.t.Helper()
	id := c.must(fsm.Command{AddBuild: add}).Build
	for seq, o := range slices.Insert(outcomes, 0, fsm.Outcome{Status: fsm.Passed, Plan: plan}) {
		job := fsm.JobID{Build: id, Seq: uint32(seq)}
		c.must(fsm.Command{AssignJob: &fsm.AssignJob{Job: job, N: 1, Node: []fsm.NodeID{"n1", "n2"}[id%2]}})
		ref := fsm.AttemptRef{Job: job, N: 1, Token: fsm.Token{Index: c.state.Index()}}
		c.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: o}})
	}
	return id
}

var (
	testJob = pipeline.Job{Name: "test", Steps: []pipeline.Step{{Name: "step", Command: []string{"true"}}}}

	passed = fsm.Outcome{Status: fsm.Passed}
	failed = fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure}
)

// fill runs n passing builds of a branch.
func (c *testCluster) fill(repo, branch string, n int) {
	c.t.Helper()
	for range n {
		c.run(push(repo, branch, int(c.state.Index())), passed)
	}
}

// seal records the log of a build's job.
func (c *testCluster) seal(id fsm.BuildID, bytes int64) {
	c.t.Helper()
	j, _ := c.view().StateWith(id).Job(fsm.JobID{Build: id, Seq: 1})
	c.must(fsm.Command{SealLog: &fsm.SealLog{Ref: j.Ref(j.Attempts[0]), Bytes: bytes, Log: fsm.Blob{
		Digest: fmt.Sprintf("log-%d", id), Holders: []fsm.NodeID{"n1", "n2"},
	}}})
}

// settle repeats steps of the archiver until they change nothing.
func (c *testCluster) settle(steps ...func(context.Context) (bool, error)) {
	c.t.Helper()
	for _, step := range steps {
		for changed := true; changed; {
			var err error
			changed, err = step(c.t.Context())
			check(c.t, err)
		}
	}
}

// view returns the follower's view of the state after a snapshot.
func (c *testCluster) view() *View {
	c.t.Helper()
	var snapshot bytes.Buffer
	_, err := c.state.WriteTo(&snapshot)
	check(c.t, err)
	restored, err := fsm.Restore(&snapshot)
	check(c.t, err)
	return c.follower.View(c.t.Context(), restored)
}

func ids(t *testing.T, v *View, q Query) (found []fsm.BuildID) {
	t.Helper()
	for b := range v.Builds(q) {
		found = append(found, b.ID)
	}
	check(t, v.Err())
	return found
}

func (c *testCluster) wantIDs(q Query, want ...fsm.BuildID) {
	c.t.Helper()
	if got := ids(c.t, c.view(), q); !slices.Equal(got, want) {
		c.t.Errorf("builds of %+v = %v, want %v", q, got, want)
	}
}

func (c *testCluster) wantArchived(id fsm.BuildID) {
	c.t.Helper()
	if e, ok := c.view().Lookup(id); !ok || !e.Archived() {
		c.t.Fatalf("build %d: found %v, archived %v; want it archived", id, ok, e.Archived())
	}
}
