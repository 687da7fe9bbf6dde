package apitest

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/replica"
	"github.com/codepr/narwhal/web"
)

// Node is a node of a World. It serves the public API and the node-to-node API.
type Node struct {
	*replica.Replica
	World        *World
	ID           fsm.NodeID
	AppliesLog   bool // it applies the Raft log
	Down         bool // it is unreachable, and gossip reports it as down
	Unreachable  bool // it is unreachable, but gossip still reports it as alive
	Server       *api.Server
	Auth         *access.Auth
	Public       *httptest.Server
	Private      *httptest.Server
	Logs         Logs
	Bundles      *Blobs
	Blobs        *Blobs
	Inbox        *inbox.Inbox
	ReplayKeys   []string       // the "again" arguments of delivery replays
	Full         bool           // gossip reports its disk as full
	Usage        *api.NodeUsage // the usage that gossip reports; nil if there is none yet
	Left         bool
	Crashed      []time.Duration  // the requested downtime of each drill crash
	VerifyErr    error            // the result of VerifyLeader
	BackupErr    error            // if set, a backup fails after its data is written
	VerifyCalls  int              // number of calls of VerifyLeader
	Inputs       []pipeline.Input // the inputs that every commit's pipeline declares
	Workflows    []api.Workflow   // the workflows of every commit
	InputsDelay  time.Duration    // how long the node takes to read them
	PipelineFile []byte           // the ci.yml of every commit; nil if there is none
	ChecklistErr error            // if set, computing a checklist fails
	StaleLeader  fsm.NodeID       // if set, Leader returns this node instead of the real leader
	LeaderCalled chan struct{}    // if set, notified when Leader is called
	WaitCalled   chan struct{}    // if set, notified when Wait is called

	Backlog atomic.Bool // as leader, it has not applied the entries of earlier terms

	Announcements atomic.Int64 // calls of Deps.AnnounceCommit

	paused  bool
	pending []entry // committed while paused
}

func (w *World) add(name string, configure func(*api.Config)) {
	n := &Node{Replica: replica.New(), World: w, ID: fsm.NodeID(name), AppliesLog: true, Logs: Logs(w.T.TempDir()),
		Bundles: &Blobs{}, Blobs: &Blobs{}}
	var err error
	if n.Auth, err = access.NewAuth(Secret, func() time.Time { return w.AuthNow() }); err != nil {
		w.T.Fatal(err)
	}
	if n.Inbox, err = inbox.Open(filepath.Join(w.T.TempDir(), "inbox.db"), inbox.Bounds{},
		slog.New(slog.DiscardHandler)); err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() {
		if err := n.Inbox.Close(); err != nil {
			w.T.Error(err)
		}
	})
	config := api.Config{
		URL: "http://" + name, Version: "test", HoldWithoutLeader: 50 * time.Millisecond, HoldForIndex: 50 * time.Millisecond,
		BundleLimit: 1 << 20, Jobs: api.JobSettings{DefaultImage: "ubuntu"},
		Check: func(c fsm.Commit) error { return agent.CheckCommit(c, []string{"https", "ssh"}) },
	}
	if configure != nil {
		configure(&config)
	}
	if config.Now != nil {
		w.Now = config.Now
	}
	log := slog.New(slog.NewTextHandler(testWriter{w.T}, &slog.HandlerOptions{Level: slog.LevelWarn}))
	n.Server, err = api.New(config, n.Deps(), log)
	if err != nil {
		w.T.Fatal(err)
	}
	if err := web.New(n.Server, slog.New(slog.DiscardHandler)); err != nil {
		w.T.Fatal(err)
	}
	n.Public = httptest.NewServer(n.Server.Handler())
	private := n.Server.NodeHandler()
	n.Private = httptest.NewServer(n.abortIfDisconnected(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.TLS = &tls.ConnectionState{} // node-to-node traffic always uses TLS
		private.ServeHTTP(w, r)
	})))
	w.T.Cleanup(n.Public.Close)
	w.T.Cleanup(n.Private.Close)
	w.Nodes[n.ID] = n
	w.Order = append(w.Order, n.ID)
}

// Deps returns the dependencies of the node's API server.
func (n *Node) Deps() api.Deps {
	return api.Deps{
		State: n, Proposer: n, Cluster: n, Transport: n, Logs: n.Logs, Explainer: n, Bundles: n.Bundles,
		Blobs: clusterBlobs{n}, Sealed: sealedLogs{clusterBlobs{n}},
		Deliveries: deliveries{n.Inbox, n}, Sealer: Box(n.World.T), Auth: n.Auth, TestWebhook: n.testWebhook,
		Hooks: http.HandlerFunc(n.echo), Metrics: http.HandlerFunc(n.echo), Debug: http.HandlerFunc(n.echo), Crash: n.crashFunc(),
		Inputs: n.readInputs, PipelineFile: n.pipelineFile, Opener: Box(n.World.T), CA: func() []byte { return []byte("certificate") },
		BacklogApplied: func() bool { return !n.Backlog.Load() }, Voters: n.voters,
		Refs: n.listRemote, ReadCommit: n.readCommit, Checklist: n.checklist, Backups: backups{n},
		AnnounceCommit: func() { n.Announcements.Add(1) }, GatewayPin: tunnel.NewKey(nil).Pin,
		Usage: func() map[fsm.NodeID]api.NodeUsage { return n.World.Connected },
	}
}

func (n *Node) pipelineFile(_ context.Context, c fsm.Commit) (string, []byte, error) {
	if c.Workflow != "" {
		const dir = ".github/workflows"
		files := []pipeline.Document{{Path: dir + "/a.yml", Data: []byte("on: push")}, {Path: dir + "/b.yml", Data: []byte("on: schedule")}}
		return dir + "/", (&pipeline.Source{Dir: dir, Files: files}).Text(), nil
	}
	if n.PipelineFile == nil {
		return "", nil, fs.ErrNotExist
	}
	return "ci.yml", n.PipelineFile, nil
}

type testWriter struct{ t *testing.T }

func (w testWriter) Write(p []byte) (int, error) {
	w.t.Logf("%s", bytes.TrimSpace(p))
	return len(p), nil
}

func (n *Node) Propose(_ context.Context, c fsm.Command) (fsm.Result, error) {
	n.World.mu.Lock()
	isLeader := n.World.leader == n.ID
	n.World.mu.Unlock()
	if !isLeader {
		return fsm.Result{}, fmt.Errorf("propose: %w", api.ErrNotLeader)
	}
	r := n.World.Propose(c)
	return r, r.Err
}

func (n *Node) ProposeAll(ctx context.Context, commands []fsm.Command) (out []fsm.Result, err error) {
	for _, c := range commands {
		r, err := n.Propose(ctx, c)
		if errors.Is(err, api.ErrNotLeader) {
			return nil, err
		}
		out = append(out, r)
	}
	return out, nil
}

func (n *Node) Self() fsm.NodeID { return n.ID }

func (n *Node) Leader() (api.Leader, <-chan struct{}) {
	n.World.mu.Lock()
	defer n.World.mu.Unlock()
	notify(n.LeaderCalled)
	leader := n.World.leader
	if n.StaleLeader != "" {
		leader = n.StaleLeader
	}
	if leader == "" {
		return api.Leader{}, n.World.changed
	}
	return api.Leader{ID: leader, APIAddr: strings.TrimPrefix(n.World.Nodes[leader].Public.URL, "http://")}, n.World.changed
}

// Wait wraps the replica's Wait, to notify the test that a request is waiting.
func (n *Node) Wait(ctx context.Context, index uint64) (*fsm.State, error) {
	notify(n.WaitCalled)
	return n.Replica.Wait(ctx, index)
}

func notify(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default: // there is no receiver, or a notification is already pending
	}
}

func (n *Node) Members() []api.Member {
	n.World.mu.Lock()
	defer n.World.mu.Unlock()
	var out []api.Member
	for _, id := range n.World.Order {
		m := n.World.Nodes[id]
		out = append(out, api.Member{
			ID: id, Name: "host-" + string(id), Role: "voter", Leader: id == n.World.leader,
			Alive: !m.Down, Full: m.Full, Used: m.Usage, Version: "test",
			Addr: string(id) + ".lan:9898", APIAddr: strings.TrimPrefix(m.Public.URL, "http://"),
		})
	}
	return out
}

func (n *Node) HasLog() bool {
	n.World.mu.Lock()
	defer n.World.mu.Unlock()
	return n.AppliesLog
}

// StopReplicating stops the node from applying the Raft log. It is safe to call while the node serves requests.
func (n *Node) StopReplicating() {
	n.World.mu.Lock()
	defer n.World.mu.Unlock()
	n.AppliesLog = false
}

func (n *Node) voters() []fsm.NodeID {
	n.World.mu.Lock()
	defer n.World.mu.Unlock()
	var out []fsm.NodeID
	for _, id := range n.World.Order {
		if m := n.World.Nodes[id]; m.AppliesLog && !m.Down {
			out = append(out, id)
		}
	}
	return out
}

// entry is a committed log entry.
type entry struct {
	index uint64
	data  []byte
}

// Pause stops the node from applying entries until Resume.
func (n *Node) Pause() {
	n.World.mu.Lock()
	defer n.World.mu.Unlock()
	n.paused = true
}

// Resume applies the entries that were committed since Pause.
func (n *Node) Resume() {
	n.World.mu.Lock()
	defer n.World.mu.Unlock()
	for _, e := range n.pending {
		if _, err := n.Apply(e.index, 1, e.data); err != nil {
			n.World.T.Error(err)
		}
	}
	n.paused, n.pending = false, nil
}

func (n *Node) VerifyLeader(context.Context) error {
	n.VerifyCalls++
	return n.VerifyErr
}

// Disconnect closes the connections from other nodes, and makes new requests from them fail.
func (n *Node) Disconnect() {
	n.World.mu.Lock()
	n.Unreachable = true
	n.World.mu.Unlock()
	n.Private.CloseClientConnections()
}

// abortIfDisconnected aborts the requests that were already in flight when Disconnect was called.
func (n *Node) abortIfDisconnected(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.World.mu.Lock()
		disconnected := n.Unreachable
		n.World.mu.Unlock()
		if disconnected {
			panic(http.ErrAbortHandler)
		}
		next.ServeHTTP(w, r)
	})
}

// crashFunc returns the node's Deps.Crash. A node named "no-drills" does not allow drills.
func (n *Node) crashFunc() func(time.Duration) error {
	if n.ID == "no-drills" {
		return nil
	}
	return func(down time.Duration) error {
		n.World.mu.Lock()
		defer n.World.mu.Unlock()
		n.Crashed = append(n.Crashed, down)
		return nil
	}
}

func (n *Node) Leave(context.Context) error { n.Left = true; return nil }

func (n *Node) Health() api.Health {
	return api.Health{ClusterID: "c1", Voters: len(n.World.Order), AliveVoters: len(n.World.Order), Tolerance: "tolerates one failure"}
}

func (n *Node) Why(_ context.Context, jobs ...fsm.JobID) ([][]fsm.Reason, error) {
	n.World.mu.Lock()
	defer n.World.mu.Unlock()
	if n.World.leader != n.ID {
		return nil, fmt.Errorf("node %s is not the leader", n.ID)
	}
	var out [][]fsm.Reason
	for _, job := range jobs {
		out = append(out, []fsm.Reason{{Node: n.ID, Code: fsm.ReasonCPU, Message: "not enough CPU for " + job.String()}})
	}
	return out, nil
}

func (n *Node) echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	fmt.Fprintf(w, "%s %s %s", n.ID, r.URL.Path, body)
}

// Node implements api.Transport. It uses real connections, so that responses are streamed.
func (n *Node) Node(id fsm.NodeID) http.RoundTripper {
	return RoundTrip(func(r *http.Request) (*http.Response, error) {
		if r.URL.Scheme != "http" || r.URL.Host != string(id) {
			return nil, fmt.Errorf("URL %s does not belong to node %s", r.URL, id)
		}
		n.World.mu.Lock()
		to := n.World.Nodes[id]
		down := to == nil || to.Down || to.Unreachable
		n.World.mu.Unlock()
		n.World.Requests.Add(1)
		if down {
			return nil, errors.New("connection refused")
		}
		r = r.Clone(r.Context())
		if r.Host == "" {
			r.Host = r.URL.Host
		}
		r.URL.Host = strings.TrimPrefix(to.Private.URL, "http://")
		return http.DefaultTransport.RoundTrip(r)
	})
}

type RoundTrip func(*http.Request) (*http.Response, error)

func (f RoundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func (n *Node) readInputs(context.Context, fsm.Commit) ([]pipeline.Input, error) {
	time.Sleep(n.InputsDelay)
	return n.Inputs, nil
}
