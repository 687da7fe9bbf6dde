// Package apitest provides an in-process cluster for tests of the API and the web UI. Its nodes are real API servers
// with real connections, and they apply each command immediately. There is no gossip or Raft, and no job runs.
package apitest

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/secret"
)

// Secret is the cluster's API secret.
var Secret = []byte("0123456789abcdef0123456789abcdef")

// sharedKey is the key that encrypts the cluster's secrets.
var sharedKey = bytes.Repeat([]byte("k"), 32)

// Box returns the cipher for the cluster's secrets.
func Box(t *testing.T) *secret.Box {
	t.Helper()
	b, err := secret.New(sharedKey)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// World is an in-process cluster. It applies a proposed command immediately to every node that follows the log.
type World struct {
	Connected map[fsm.NodeID]api.NodeUsage // the workers that are connected to the leader

	T        *testing.T
	Index    uint64 // index of the latest entry
	Nodes    map[fsm.NodeID]*Node
	Order    []fsm.NodeID
	Requests atomic.Int64     // number of node-to-node requests
	Now      func() time.Time // the clock for the timestamps of commands
	AuthNow  func() time.Time // the clock for the expiry of tokens and cookies
	Remote   api.RemoteRefs   // the refs of every git remote; nil if remotes are unreachable

	mu      sync.Mutex
	leader  fsm.NodeID
	changed chan struct{}
}

// New creates a cluster of nodes with the given names. The first node is the leader. If configure is not nil, it can
// change each node's configuration.
func New(t *testing.T, configure func(*api.Config), names ...string) *World {
	w := &World{T: t, Now: time.Now, AuthNow: time.Now, changed: make(chan struct{}), Nodes: map[fsm.NodeID]*Node{}}
	for _, name := range names {
		w.add(name, configure)
	}
	w.Elect(fsm.NodeID(names[0]))
	for _, name := range names {
		w.Propose(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
			ID: fsm.NodeID(name), Name: "host-" + name, Incarnation: 1, Executor: "process", Version: "test",
			Capacity: pipeline.Resources{CPU: 8000, Memory: 16 << 30},
		}}})
	}
	return w
}

// Elect makes a node the leader. If id is empty, the cluster has no leader.
func (w *World) Elect(id fsm.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.leader = id
	close(w.changed)
	w.changed = make(chan struct{})
}

// Propose applies a command on all nodes that follow the log.
func (w *World) Propose(c fsm.Command) fsm.Result {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Index++
	c.At = w.Now().UTC()
	data, err := fsm.EncodeCommand(c)
	if err != nil {
		w.T.Error(err)
	}
	joined, err := fsm.JoinEntry([][]byte{data})
	if err != nil {
		w.T.Error(err)
	}
	var result fsm.Result
	for _, n := range w.Nodes {
		if !n.AppliesLog {
			continue
		}
		if n.paused {
			n.pending = append(n.pending, entry{w.Index, joined})
			continue
		}
		out, err := n.Apply(w.Index, 1, joined)
		if err != nil {
			w.T.Error(err)
		}
		result = out.([]fsm.Result)[0]
	}
	return result
}

// Must proposes a command and fails the test if it is rejected.
func (w *World) Must(c fsm.Command) fsm.Result {
	w.T.Helper()
	r := w.Propose(c)
	if r.Err != nil {
		w.T.Fatal(r.Err)
	}
	return r
}

// SHA is the commit of all builds.
const SHA = "0123456789abcdef0123456789abcdef01234567"

// Build adds a build. If jobs are given, it also calls Plan.
func (w *World) Build(jobs ...string) fsm.BuildID {
	w.T.Helper()
	id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint("k", w.Index), Commit: fsm.Commit{
		Repo: "acme/api", CloneURL: "https://example.org/acme/api.git", SHA: SHA, Ref: "refs/heads/main", Event: fsm.EventPush,
	}}}).Build
	if len(jobs) > 0 {
		w.Plan(id, jobs...)
	}
	return id
}

// Plan finishes a build's plan job with the given jobs. "ship:test" is a job named ship that needs test.
func (w *World) Plan(id fsm.BuildID, jobs ...string) {
	w.T.Helper()
	p := &pipeline.Pipeline{}
	for _, text := range jobs {
		name, needs, _ := strings.Cut(text, ":")
		p.Jobs = append(p.Jobs, pipeline.Job{
			Name: name, Needs: strings.Fields(needs), Image: "alpine",
			Resources: pipeline.Resources{CPU: 100, Memory: 1 << 20}, Steps: []pipeline.Step{{Name: "step"}},
		})
	}
	plan := fsm.JobID{Build: id}
	w.Assign(plan, w.Order[0])
	w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: p})
}

func (w *World) Ref(id fsm.JobID) fsm.AttemptRef {
	j, _ := w.Nodes[w.Order[0]].State().Job(id)
	a, _ := j.Current()
	return j.Ref(a)
}

func (w *World) Assign(id fsm.JobID, to fsm.NodeID) {
	w.T.Helper()
	j, _ := w.Nodes[w.Order[0]].State().Job(id)
	w.Must(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: len(j.Attempts) + 1, Node: to, Incarnation: 1}})
}

func (w *World) Start(id fsm.JobID) {
	w.T.Helper()
	w.Must(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: w.Ref(id)}})
}

func (w *World) Finish(id fsm.JobID, o fsm.Outcome) {
	w.T.Helper()
	w.Must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: w.Ref(id), Outcome: o}})
}

func Job(build fsm.BuildID, seq uint32) fsm.JobID { return fsm.JobID{Build: build, Seq: seq} }
